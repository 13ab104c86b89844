import java.util.Scanner;
import org.eclipse.paho.client.mqttv3.*;

/** Arguments: PORT ID LEVEL QOS. Publishes each line of its input, and prints each payload that it receives. */
public class RelayV3 {
    public static void main(String[] args) throws MqttException {
        String id = args[1];
        int qos = Integer.parseInt(args[3]);
        var client = new MqttAsyncClient("tcp://127.0.0.1:" + args[0], id);
        client.setCallback(new MqttCallback() {
            public void messageArrived(String topic, MqttMessage message) {
                System.out.println(new String(message.getPayload()));
            }

            public void connectionLost(Throwable cause) {
                System.err.println(cause);
            }

            public void deliveryComplete(IMqttDeliveryToken token) {}
        });
        var options = new MqttConnectOptions();
        options.setMqttVersion(Integer.parseInt(args[2]));
        options.setCleanSession(false);
        options.setAutomaticReconnect(true);
        client.connect(options).waitForCompletion();
        client.subscribe(id + "/in/#", qos).waitForCompletion();
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            try {
                client.publish(id + "/out", lines.nextLine().getBytes(), qos, false);
            } catch (MqttException e) {
                System.err.println(e);
            }
        }
    }
}
