package main

import (
	"strings"
	"sync"

	"github.com/urfave/cli/v2"
)

// rootHelp lists the commands by category.
const rootHelp = `{{.Description}}

{{range .VisibleCategories}}{{if .Name}}{{slice .Name 1}}:
{{range .VisibleCommands}}  {{printf "%-14s" (join .Names ", ")}}{{.Usage}}
{{end}}
{{end}}{{end}}For details and examples, run flotilla COMMAND --help.

` + exitCodesHelp + "\n"

const exitCodesHelp = `Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 3 permission denied,
4 not found, 5 server error or no quorum, 6 unreachable, 7 timeout, 8 refused by a safety check
or cluster degraded, 9 data directory must not be used, 10 storage failure,
11 disk stalled or full, 130 interrupted`

// commandHelp describes one command.
const commandHelp = `{{.Usage}}

usage: {{.HelpName}}{{if .VisibleFlags}} [flags]{{end}}{{if .ArgsUsage}} {{.ArgsUsage}}{{end}}{{if .Description}}

{{.Description}}{{end}}{{if .VisibleFlags}}

flags:{{range .VisibleFlags}}
  {{.}}{{end}}{{end}}
`

// groupHelp describes a command that has subcommands.
const groupHelp = `{{.Usage}}

usage: {{.HelpName}} COMMAND{{if .Description}}

{{.Description}}{{end}}

commands:{{range .VisibleCommands}}
  {{printf "%-20s" (join .Names ", ")}}{{.Usage}}{{end}}
`

// flagHelpWidth is where the description of a flag wraps.
const flagHelpWidth = 70

// installFlagHelp replaces the library's rendering of flags, which is a package variable.
var installFlagHelp = sync.OnceFunc(func() {
	render := cli.FlagStringer
	cli.FlagStringer = func(f cli.Flag) string { return tidyFlagHelp(render(f)) }
})

// tidyFlagHelp shortens and wraps the library's "names<TAB>description" line.
//
// The library takes a flag's placeholder from backquotes in its usage, and leaves the word in the text. Our
// usages start with "`PLACEHOLDER`: ", which is removed here. So are the second copy of the names of a
// repeatable flag ("--x X [ --x X ]") and the default of a switch that is off.
func tidyFlagHelp(line string) string {
	names, usage, _ := strings.Cut(line, "\t")
	if once, again, ok := strings.Cut(names, " [ "); ok && again == once+" ]" {
		names = once
	}
	if placeholder, rest, ok := strings.Cut(usage, ": "); ok && strings.HasSuffix(names, " "+placeholder) {
		usage = rest
	}
	usage = strings.Replace(usage, " (default: false)", "", 1)
	// Wrap the default as one word.
	words := strings.Fields(strings.Replace(usage, "(default: ", "(default:\x00", 1))
	var b strings.Builder
	width := 0
	for _, word := range words {
		switch {
		case width == 0:
		case width+1+len(word) > flagHelpWidth:
			b.WriteString("\n\t")
			width = 0
		default:
			b.WriteByte(' ')
			width++
		}
		b.WriteString(word)
		width += len(word)
	}
	return names + "\t" + strings.ReplaceAll(b.String(), "\x00", " ")
}
