package local

// FeatureDeviceReplay lets the session queue of an MQTT-SN device take retained messages with QoS 0. An older
// replica would leave them out.
const FeatureDeviceReplay = 19
