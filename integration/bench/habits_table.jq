# Turns the runs of habits.sh into a Markdown table. A run whose setup failed has no report, and so no .habits.
def median: map(values) | sort | if length == 0 then null else (.[(length - 1) / 2 | floor] + .[length / 2 | floor]) / 2 end;
def rounded($unit): if . == null then "-" else . * $unit | round / $unit | tostring end;
def total(field): [.[] | (.habits[]?, .bystander) | field] | if any(. == null) then "unknown" else add end;

# The median figure of each habit in a row.
def figures: map(select(.habits) |
	if .row == "heap" then select(.grown > 0 and .habits[0].received > 0) | [.grown / .habits[0].received]
	else [.habits[].per_second] end) | transpose | map(median);

"Results and CPU times are medians, and CPU times include the setup. Counts are sums, and the wait is the longest of all runs.",
"",
"| row | scale | broker | result | relative to old | broker CPU, s | received | dropped | refused | missing | bystander, s | failed runs |",
"|---|--:|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|",
(to_entries | map(.value + {position: .key}) | group_by([.row, .scale]) | sort_by(.[0].position)[] |
	(map(select(.broker == "old")) | figures) as $old |
	group_by(.broker) | sort_by(.[0].position)[] |
	(if .[0].row == "heap" then " bytes per session" else "/s" end) as $unit | [
		.[0].row, .[0].scale, .[0].broker,
		(figures | map(rounded(1) + $unit) | join(", ")),
		([figures, $old] | transpose | map(if .[0] and .[1] > 0 then .[0] / .[1] else null end | rounded(100)) | join(", ")),
		(map(.cpu) | median | rounded(10)),
		"\(total(.received // 0)) of \(total(.expected // 0))", total(.dropped), total(.refused), total(.missing),
		(map(.bystander.longest_wait_seconds) | max | rounded(100)),
		"\(map(select(.failed)) | length) of \(length)"
	] | "| \(map(tostring) | join(" | ")) |")
