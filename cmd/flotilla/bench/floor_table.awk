# Makes the table of floor.sh from its lines:
#   run SHAPE BROKER RATE P50_MS CORES_OF_THE_BROKER CORES_OF_THE_LOAD
#   part SHAPE NAME PERCENT

$1 == "run" {
	if (!($2 in known)) shapes[known[$2] = ++columns] = $2
	note($2, $3 " rate", $4)
	note($2, $3 " p50", $5)
	note($2, $3 " us", 1e6 * $6 / $4)
	note($2, $3 " load", 1e6 * $7 / $4)
	note($2, $3 " cores", $6 + $7)
}
$1 == "part" { note($2, $3, $4) }

# note keeps the values of one figure sorted.
function note(shape, figure, value,    i) {
	for (i = ++count[shape, figure]; i > 1 && values[shape, figure, i - 1] > value; i--)
		values[shape, figure, i] = values[shape, figure, i - 1]
	values[shape, figure, i] = value
}

function median(shape, figure,    n) {
	n = count[shape, figure]
	return (values[shape, figure, int((n + 1) / 2)] + values[shape, figure, int(n / 2) + 1]) / 2
}

# derive notes the ratios to mosquitto. The bound is the rate at which the same processor time would serve
# if sessions, lanes and runtime took none of it.
function derive(shape,    peer, free, all) {
	peer = median(shape, "mosquitto rate")
	note(shape, "one x", median(shape, "one rate") / peer)
	note(shape, "three x", median(shape, "three rate") / peer)
	free = median(shape, "sessions") + median(shape, "lanes") + median(shape, "rest")
	free *= median(shape, "three us") / 100
	all = median(shape, "three us") + median(shape, "three load")
	note(shape, "bound x", median(shape, "three x") * all / (all - free))
}

# row leaves a cell empty where its figure does not apply: a connect has no p50 here, a set rate no ratio.
function row(title, figure, format,    c, value) {
	printf "| %s |", title
	for (c = 1; c <= columns; c++) {
		value = median(shapes[c], figure)
		printf (value ? " " format " |" : " |"), value
	}
	print ""
}

END {
	head = "| |"
	rule = "|---|"
	for (c = 1; c <= columns; c++) {
		head = head " " shapes[c] " |"
		rule = rule "---|"
		if (shapes[c] != "rate500") derive(shapes[c])
	}
	print head "\n" rule
	row("µs of mosquitto for one message or connect", "mosquitto us", "%.0f")
	row("µs of one node alone", "one us", "%.0f")
	row("µs of three nodes", "three us", "%.0f")
	row("µs of the load generator beside them", "three load", "%.0f")
	row("cores that nodes and load keep busy", "three cores", "%.1f")
	row("of the three nodes, % in the clients' sockets", "sockets", "%.0f")
	row("Pebble: append, fsync, tables", "pebble", "%.0f")
	row("raft and its sockets", "raft", "%.0f")
	row("apply, in three replicas", "apply", "%.0f")
	row("sessions and routing", "sessions", "%.0f")
	row("lanes and links", "lanes", "%.0f")
	row("scheduler, collector, the rest", "rest", "%.0f")
	row("x mosquitto, one node alone", "one x", "%.2f")
	row("x mosquitto, three nodes", "three x", "%.2f")
	row("x mosquitto, if sessions, lanes and the rest cost nothing", "bound x", "%.2f")
	row("p50 of the acknowledgement in ms, one node alone", "one p50", "%.1f")
	row("the same, three nodes", "three p50", "%.1f")
}
