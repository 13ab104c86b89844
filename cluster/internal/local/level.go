package local

// OldestLevel is the lowest feature level at which this program serves, and the level of 0.6.0. A cluster with a lower
// level is raised before anything else acts on it, so only the state machines, restore and recovery know such levels.
// See "Old data" in cluster/DESIGN.md.
const OldestLevel = 25
