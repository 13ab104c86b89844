// Package placement decides which nodes hold the replicas of each shard and which nodes vote in the control
// group. Every decision is a function of the control group's view, so any leader takes the same next step.
//
//   - placement.go, spread.go: a Placer plans the next replica move.
//   - voters.go: the desired voters of the control group, and the next change towards them.
//   - initial.go: voters and replicas at bootstrap.
//   - layout.go: checks of the settings that change the placement.
//   - sites.go: replicas and voters in a cluster with two sites.
//   - zones.go: how many members of a group share a zone.
//
// A node without a zone counts as a zone of its own. The package does not carry out moves and does not know
// whether a replica has caught up.
package placement
