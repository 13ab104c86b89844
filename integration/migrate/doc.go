// Package migrate holds the tests that compare Flotilla with a real Mosquitto.
//
// A broker that the flotilla migrate commands have set up must have Mosquitto's data, and may behave differently
// only where docs/mosquitto.md says so. TestNoWorseThanRelease adds a release as a third broker: whatever both
// Mosquitto and the release deliver correctly, this commit must too.
package migrate
