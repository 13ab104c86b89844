# For all connectors: /etc/flotilla/connect.yaml. The other files of this folder go to connect.d beside it.
cluster: {url: "mqtts://n1:8883,mqtts://n2:8883", username: connect, password_file: /run/secrets/mqtt}
