// Usage: relay PORT ID LEVEL QOS. Publishes each line of its input, and prints each payload that it receives.
// Without arguments, it prints the version of libmosquitto.

#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char filter[64];
static int qos;

static int failed(const char *what, int code) {
    if (code != MOSQ_ERR_SUCCESS) fprintf(stderr, "%s: %s\n", what, mosquitto_strerror(code));
    return code != MOSQ_ERR_SUCCESS;
}

static void on_connect(struct mosquitto *client, void *context, int code) {
    failed("subscribe", mosquitto_subscribe(client, NULL, filter, qos));
}

static void on_message(struct mosquitto *client, void *context, const struct mosquitto_message *message) {
    printf("%.*s\n", message->payloadlen, (char *)message->payload);
    fflush(stdout);
}

int main(int argc, char **argv) {
    if (argc != 5) {
        printf("version %d.%d.%d\n", LIBMOSQUITTO_MAJOR, LIBMOSQUITTO_MINOR, LIBMOSQUITTO_REVISION);
        return 0;
    }
    char topic[64], line[64];
    snprintf(filter, sizeof filter, "%s/in/#", argv[2]);
    snprintf(topic, sizeof topic, "%s/out", argv[2]);
    int level = atoi(argv[3]);
    qos = atoi(argv[4]);

    mosquitto_lib_init();
    struct mosquitto *client = mosquitto_new(argv[2], false, NULL);
    mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION, level);
    mosquitto_connect_callback_set(client, on_connect);
    mosquitto_message_callback_set(client, on_message);
    mosquitto_property *session = NULL;
    if (level == 5) mosquitto_property_add_int32(&session, MQTT_PROP_SESSION_EXPIRY_INTERVAL, 3600);
    if (failed("connect", mosquitto_connect_bind_v5(client, "127.0.0.1", atoi(argv[1]), 60, NULL, session))) return 1;
    if (failed("start", mosquitto_loop_start(client))) return 1;
    while (fgets(line, sizeof line, stdin)) {
        failed("publish", mosquitto_publish(client, NULL, topic, strcspn(line, "\n"), line, qos, false));
    }
    return 0;
}
