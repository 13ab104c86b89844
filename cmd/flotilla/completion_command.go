package main

import (
	"fmt"

	"github.com/urfave/cli/v2"
)

func (a *app) completionCommand() *cli.Command {
	return &cli.Command{
		Name: "completion", Usage: "print a shell completion script", ArgsUsage: "bash|zsh|fish", Category: categoryShell,
		Description: "  source <(flotilla completion bash)\n  flotilla completion zsh > \"${fpath[1]}/_flotilla\"\n  flotilla completion fish > ~/.config/fish/completions/flotilla.fish",
		Action:      action(1, 1, a.completion),
	}
}

const bashCompletion = `# completion of flotilla for bash
_flotilla() {
  local cur="${COMP_WORDS[COMP_CWORD]}" words
  local ask=(${cur:+"$cur"})
  [[ $cur == -- ]] && ask=(-) # two dashes alone would end the flags
  [[ -z $cur && ${COMP_WORDS[COMP_CWORD-1]} == -* ]] && ask=("") # what follows a flag is no flag
  words="$("${COMP_WORDS[@]:0:COMP_CWORD}" "${ask[@]}" --generate-bash-completion 2>/dev/null)"
  COMPREPLY=($(compgen -W "${words}" -- "${cur}"))
}
complete -o bashdefault -o default -F _flotilla flotilla
`

const zshCompletion = `#compdef flotilla
# completion of flotilla for zsh
_flotilla() {
  local -a words_ ask_
  local cur_="${words[CURRENT]}"
  ask_=(${cur_:+"$cur_"})
  [[ $cur_ == -- ]] && ask_=(-)
  [[ -z $cur_ && ${words[CURRENT-1]} == -* ]] && ask_=("")
  words_=("${(@f)$("${words[@]:0:$((CURRENT-1))}" "${ask_[@]}" --generate-bash-completion 2>/dev/null)}")
  [[ "${words_[1]}" != "" ]] && _describe 'values' words_ || _files
}
compdef _flotilla flotilla
`

func (a *app) completion(c *cli.Context) error {
	var script string
	switch shell := c.Args().First(); shell {
	case "bash":
		script = bashCompletion
	case "zsh":
		script = zshCompletion
	case "fish":
		script = fishCompletion
	default:
		return usagef("unsupported shell %q: use bash, zsh or fish", shell)
	}
	_, err := fmt.Fprint(a.out, script)
	return err
}
