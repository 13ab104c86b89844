# Sorts the samples of `go tool pprof -traces -unit ms` into the parts of a node, by their call stacks.
# It prints "part SHAPE NAME PERCENT" for each. Kernel time counts for its caller.

# The first rule that fits decides: a write of raft passes through transport, too.
function part(stack) {
	if (stack ~ /transport\.\(\*(sniffed|Conn|tracked)\)|transport\.tcpListener/ &&
		stack !~ /raftfsm\.|cluster\/peer|hashicorp\/raft/) return "sockets"
	if (stack ~ /pebble|raftfsm\/store/) return "pebble"
	if (stack ~ /shardMachine\)\.Apply/) return "apply"
	if (stack ~ /flotilla\/(session\.|router|cluster\/(gateway|origin|listener))|cmux/) return "sessions"
	if (stack ~ /cluster\/(lane|peer|group\.\(\*Set\))/) return "lanes"
	if (stack ~ /hashicorp\/raft|flotilla\/raftfsm\./) return "raft"
	return "rest"
}

/^-+\+-+$/ {
	if (ms > 0) spent[part(stack)] += ms
	total += ms
	ms = 0
	stack = ""
	next
}
$1 ~ /^[0-9.]+ms$/ { ms = $1 + 0 }
{ stack = stack " " $0 }

END {
	if (total == 0) {
		print "the profile of " shape " has no samples" >"/dev/stderr"
		exit 1
	}
	for (name in spent) print "part", shape, name, 100 * spent[name] / total
}
