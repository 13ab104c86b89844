# Everything to Kafka, a Kafka topic for each first level.
from: ["#"]
to:
  kafka:
    brokers: [k1:9092, k2:9092]
    topic: ="mqtt." + levels[0]
