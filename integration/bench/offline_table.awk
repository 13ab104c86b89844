# Prints one Markdown table for each workload of offline.tsv, whose fields are the workload, the broker, the round,
# a title and a value. The title "failed" has the reason as its value. The variable brokers names the columns.
BEGIN {
	FS = "\t"
	columns = split(brokers, broker, " ")
	compare = brokers ~ /flotilla/ && brokers ~ /old/
}

!($1 in rows) { rows[$1] = 0; workload[++workloads] = $1 }

$4 == "failed" {
	failed[$1, $2]++
	reasons[$1] = reasons[$1] "\n- " $2 " failed in round " $3 ": " $5
	next
}

{
	if (!seen[$1, $4]++) title[$1, ++rows[$1]] = $4
	key = $1 SUBSEP $4 SUBSEP $2
	for (i = ++count[key]; i > 1 && sorted[key, i - 1] > $5 + 0; i--) sorted[key, i] = sorted[key, i - 1]
	sorted[key, i] = $5 + 0
}

function median(key) { return (sorted[key, int((count[key] + 1) / 2)] + sorted[key, int(count[key] / 2) + 1]) / 2 }

function number(v) { return sprintf(v >= 100 || v == int(v) ? "%.0f" : "%.2f", v) }

function row(w, t,    c, key) {
	key = w SUBSEP t SUBSEP
	printf "| %s |", t
	for (c = 1; c <= columns; c++) {
		if (!count[key broker[c]]) printf " %s |", failed[w, broker[c]] ? "failed" : "-"
		else printf " %s |", number(median(key broker[c]))
	}
	if (compare && count[key "flotilla"] && median(key "old") > 0) printf " %.2f |", median(key "flotilla") / median(key "old")
	else if (compare) printf " - |"
	print ""
}

END {
	for (n = 1; n <= workloads; n++) {
		w = workload[n]
		printf "\n| %s |", w
		for (c = 1; c <= columns; c++) printf " %s%s |", broker[c], failed[w, broker[c]] ? " (" failed[w, broker[c]] " failed)" : ""
		printf "%s\n|---|", compare ? " flotilla / old |" : ""
		for (c = 1; c <= columns + compare; c++) printf "--:|"
		print ""
		for (r = 1; r <= rows[w]; r++) row(w, title[w, r])
		if (w in reasons) print reasons[w]
	}
}
