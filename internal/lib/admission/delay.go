package admission

import (
	"cmp"
	"time"
)

const (
	// relearnTicks is how long a delay must last without a break to count as normal. The windows reach their floors
	// much sooner, so its cause is then a slower disk or a longer route.
	relearnTicks = 50
	// maxNormal is the highest latency that can count as normal.
	maxNormal = time.Second
	// staleTicks is how long a measurement stays valid while no further commit completes.
	staleTicks = 10
)

// CommitDelay measures how long the commits of one shard wait in queues, wherever those are. The zero value is
// ready for use. It is not safe for concurrent use.
type CommitDelay struct {
	fastest   time.Duration // in this tick
	commands  int           // in this tick
	normal    time.Duration // twice the lowest latency, unless it was relearned
	slowTicks int           // consecutive ticks whose delay exceeded the target
	slowBest  time.Duration // the lowest latency during those ticks
	last      Sample
	age       int // of last
}

// Sample is the queueing delay of a shard, and the number of commands that it applied to.
type Sample struct {
	Delay    time.Duration
	Commands int
}

// Observe records the latency of a batch of commands.
func (d *CommitDelay) Observe(latency time.Duration, commands int) {
	d.fastest = min(cmp.Or(d.fastest, latency), latency)
	d.commands += commands
}

// Sample ends a tick. The delay is by how much even its fastest commit exceeded the normal latency, so neither
// a slow disk nor a long link counts. inFlight says whether the shard has unanswered commands.
func (d *CommitDelay) Sample(inFlight bool) Sample {
	if d.commands == 0 {
		if d.age++; !inFlight || d.age > staleTicks {
			d.last = Sample{}
		}
		return d.last
	}
	d.normal = min(cmp.Or(d.normal, maxNormal), 2*d.fastest)
	d.last = Sample{Delay: max(0, d.fastest-d.normal), Commands: d.commands}
	d.slowBest = min(cmp.Or(d.slowBest, maxNormal), d.fastest)
	if d.slowTicks++; d.slowTicks == relearnTicks {
		d.normal = max(d.normal, d.slowBest)
	}
	if d.slowTicks == relearnTicks || d.last.Delay <= TargetDelay {
		d.slowTicks, d.slowBest = 0, 0
	}
	d.fastest, d.commands, d.age = 0, 0, 0
	return d.last
}

// Combine returns the delay of the average command, and the index of the slowest shard. A slow shard with few
// commands counts for a tenth, so that it neither slows all the others nor reaches a timeout unnoticed.
func Combine(shards []Sample) (delay time.Duration, slowest int) {
	var total, commands time.Duration
	for i, s := range shards {
		total += s.Delay * time.Duration(s.Commands)
		commands += time.Duration(s.Commands)
		if s.Delay > shards[slowest].Delay {
			slowest = i
		}
	}
	if commands == 0 {
		return 0, 0
	}
	return max(total/commands, shards[slowest].Delay/10), slowest
}
