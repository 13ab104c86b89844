// Usage: relay PORT ID LEVEL QOS. Publishes each line of its input, and prints each payload that it receives.
// Without arguments, it prints the version of Paho.

#include <MQTTAsync.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char filter[64];
static int qos;

static int failed(const char *what, int code) {
    if (code != MQTTASYNC_SUCCESS) fprintf(stderr, "%s: %s\n", what, MQTTAsync_strerror(code));
    return code != MQTTASYNC_SUCCESS;
}

static void on_connect(void *client, char *cause) {
    MQTTAsync_responseOptions options = MQTTAsync_responseOptions_initializer;
    failed("subscribe", MQTTAsync_subscribe(client, filter, qos, &options));
}

static int on_message(void *client, char *topic, int topic_length, MQTTAsync_message *message) {
    printf("%.*s\n", message->payloadlen, (char *)message->payload);
    fflush(stdout);
    MQTTAsync_freeMessage(&message);
    MQTTAsync_free(topic);
    return 1;
}

int main(int argc, char **argv) {
    if (argc != 5) {
        for (MQTTAsync_nameValue *v = MQTTAsync_getVersionInfo(); v->name; v++) {
            if (strcmp(v->name, "Version") == 0) printf("version %s\n", v->value);
        }
        return 0;
    }
    char url[64], topic[64], line[64];
    snprintf(url, sizeof url, "tcp://127.0.0.1:%s", argv[1]);
    snprintf(filter, sizeof filter, "%s/in/#", argv[2]);
    snprintf(topic, sizeof topic, "%s/out", argv[2]);
    qos = atoi(argv[4]);

    MQTTAsync client;
    MQTTAsync_createOptions create = MQTTAsync_createOptions_initializer;
    create.MQTTVersion = atoi(argv[3]);
    int code = MQTTAsync_createWithOptions(&client, url, argv[2], MQTTCLIENT_PERSISTENCE_DEFAULT, NULL, &create);
    if (failed("create", code)) return 1;
    MQTTAsync_setCallbacks(client, client, NULL, on_message, NULL);
    MQTTAsync_setConnected(client, client, on_connect);

    MQTTAsync_connectOptions options = MQTTAsync_connectOptions_initializer;
    options.MQTTVersion = create.MQTTVersion;
    options.cleansession = options.cleanstart = 0;
    options.automaticReconnect = 1;
    MQTTProperties session = MQTTProperties_initializer;
    if (options.MQTTVersion == 5) {
        MQTTProperty expiry = {.identifier = MQTTPROPERTY_CODE_SESSION_EXPIRY_INTERVAL, .value.integer4 = 3600};
        MQTTProperties_add(&session, &expiry);
        options.connectProperties = &session;
    }
    if (failed("connect", MQTTAsync_connect(client, &options))) return 1;
    while (fgets(line, sizeof line, stdin)) {
        failed("publish", MQTTAsync_send(client, topic, strcspn(line, "\n"), line, qos, 0, NULL));
    }
    return 0;
}
