// A device that publishes each line of the standard input as a reading, and keeps it until the cluster has committed
// it. It needs no threads.
//
//   cc -Wall -Wextra -Werror -o device device.c -lmosquitto

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include <mosquitto.h>
#include <mqtt_protocol.h>

enum { NO_REPLY = -1 };

struct device {
    const char *topic;
    char *reading; // NULL once it is committed
    char id[33];   // its flotilla-id
    int reply;     // the reason code of the CONNACK or PUBACK, or NO_REPLY
};

static void die(const char *what, const char *why) {
    fprintf(stderr, "%s: %s\n", what, why);
    exit(1);
}

// Replace this with your sensor. It waits up to a second for a reading, and returns false if no more will come.
static bool measure(struct device *d) {
    if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 1000) <= 0) return true;
    size_t size = 0;
    if (getline(&d->reading, &size, stdin) < 0) return false;
    d->reading[strcspn(d->reading, "\n")] = '\0';

    // A counter would repeat its IDs after a reboot, and deduplication would then discard new readings.
    uint64_t id[2];
    if (getentropy(id, sizeof id) != 0) die("getentropy", strerror(errno));
    snprintf(d->id, sizeof d->id, "%016" PRIx64 "%016" PRIx64, id[0], id[1]);
    return true;
}

static void on_connect(struct mosquitto *client, void *device, int code) {
    (void)client;
    if (code != 0) fprintf(stderr, "connection refused: %s\n", mosquitto_reason_string(code));
    ((struct device *)device)->reply = code;
}

// The plain publish callback also runs for a refused message. Only this one gets the reason code.
static void on_publish(struct mosquitto *client, void *device, int mid, int code, const mosquitto_property *props) {
    (void)client, (void)mid, (void)props;
    ((struct device *)device)->reply = code;
}

static int await_reply(struct mosquitto *client, struct device *d) {
    int err = 0;
    for (d->reply = NO_REPLY; !err && d->reply == NO_REPLY;) err = mosquitto_loop(client, 1000, 1);
    return err;
}

// Makes one attempt. All have the same ID, so a queue or stream with a --dedup-window stores the reading once.
static int publish(struct mosquitto *client, struct device *d) {
    mosquitto_property *props = NULL;
    int err = mosquitto_property_add_string_pair(&props, MQTT_PROP_USER_PROPERTY, "flotilla-id", d->id);
    if (!err) err = mosquitto_publish_v5(client, NULL, d->topic, (int)strlen(d->reading), d->reading, 1, false, props);
    mosquitto_property_free_all(&props);
    if (!err) err = await_reply(client, d);
    if (err) return err;
    if (d->reply != 0) { // 0x10 is no error in MQTT, but nothing has stored the reading
        fprintf(stderr, "retrying: %s\n", mosquitto_reason_string(d->reply));
        sleep(1);
        return 0;
    }
    printf("committed %s\n", d->reading);
    free(d->reading);
    d->reading = NULL;
    return 0;
}

// Publishes until the connection fails, and returns true if the readings have ended instead.
static bool serve(struct device *d, const char *address) {
    char host[256];
    int port;
    if (sscanf(address, "%255[^:]:%5d", host, &port) != 2) die(address, "expected HOST:PORT");
    struct mosquitto *client = mosquitto_new(NULL, true, d);
    if (!client) die("mosquitto_new", strerror(errno));
    mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5);
    mosquitto_connect_callback_set(client, on_connect);
    mosquitto_publish_v5_callback_set(client, on_publish);

    int err = mosquitto_connect(client, host, port, 10);
    if (!err) err = await_reply(client, d);
    while (!err && (d->reading || measure(d))) {
        err = d->reading ? publish(client, d) : mosquitto_loop(client, 0, 1); // the loop sends the keep alive
    }
    if (err) fprintf(stderr, "%s: %s\n", address, mosquitto_strerror(err));
    mosquitto_disconnect(client);
    mosquitto_destroy(client);
    return !err;
}

int main(int argc, char **argv) {
    if (argc < 3) die("usage", "device TOPIC HOST:PORT...");
    setvbuf(stdin, NULL, _IONBF, 0); // poll cannot see buffered lines
    setvbuf(stdout, NULL, _IOLBF, 0);
    mosquitto_lib_init();
    struct device d = {.topic = argv[1]};
    for (int i = 0; !serve(&d, argv[2 + i]); i = (i + 1) % (argc - 2)) {
        uint8_t jitter = 0; // a fleet should not reconnect all at once
        if (getentropy(&jitter, 1) != 0) die("getentropy", strerror(errno));
        poll(NULL, 0, 1000 + 8 * jitter);
    }
    free(d.reading);
    mosquitto_lib_cleanup();
    return 0;
}
