package local

// FeaturePositionJumps makes the positions of a stream jump ahead in a restore or a recovery. An older replica would
// ignore those fields of the commands, and an older gateway would deliver offsets as positions.
const FeaturePositionJumps = 25
