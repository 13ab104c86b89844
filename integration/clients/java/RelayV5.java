import java.util.Scanner;
import org.eclipse.paho.mqttv5.client.*;
import org.eclipse.paho.mqttv5.common.*;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

/** Arguments: PORT ID LEVEL QOS. Publishes each line of its input, and prints each payload that it receives. */
public class RelayV5 {
    public static void main(String[] args) throws MqttException {
        String id = args[1];
        int qos = Integer.parseInt(args[3]);
        var client = new MqttAsyncClient("tcp://127.0.0.1:" + args[0], id);
        client.setCallback(new MqttCallback() {
            public void messageArrived(String topic, MqttMessage message) {
                System.out.println(new String(message.getPayload()));
            }

            public void disconnected(MqttDisconnectResponse cause) {
                System.err.println(cause);
            }

            public void mqttErrorOccurred(MqttException cause) {
                System.err.println(cause);
            }

            public void deliveryComplete(IMqttToken token) {}

            public void connectComplete(boolean reconnect, String url) {}

            public void authPacketArrived(int code, MqttProperties properties) {}
        });
        var options = new MqttConnectionOptions();
        options.setCleanStart(false);
        options.setSessionExpiryInterval(3600L);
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
