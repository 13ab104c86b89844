package typed

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// typographic has the quotes that web pages and word processors make of plain ones.
const typographic = "“”„‟‘’‚‛«»"

var errTypographic = errors.New("has typographic quotes, which would become part of the value: use plain quotes or none")

// Follow resolves an alias to the node that it names.
func Follow(n *yaml.Node) *yaml.Node {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

// Text reads a single value. Its errors do not show the value, which can be a secret.
func Text(n *yaml.Node) (string, error) {
	switch n = Follow(n); {
	case n.Kind != yaml.ScalarNode:
		return "", errors.New("expected a single value")
	case n.Tag == "!!null":
		return "", errors.New("it has no value; quote a value that begins with #, or YAML reads it as a comment")
	case n.Style&yaml.TaggedStyle != 0 && !strings.HasPrefix(n.Tag, "!!"):
		return "", errors.New("quote a value that begins with an exclamation mark, or YAML reads it as a tag")
	case !isQuoted(n) && CheckQuotes(n.Value) != nil:
		return "", fmt.Errorf("the value %w", errTypographic)
	}
	return n.Value, nil
}

func isQuoted(n *yaml.Node) bool { return n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 }

// CheckQuotes refuses a value in typographic quotes.
func CheckQuotes(text string) error {
	if text != strings.Trim(text, typographic) {
		return fmt.Errorf("%.200q %w", text, errTypographic)
	}
	return nil
}

// Bool accepts the words of YAML and of shells.
func Bool(text string) (bool, error) {
	switch text := strings.ToLower(text); text {
	case "yes", "on":
		return true, nil
	case "no", "off":
		return false, nil
	default:
		if b, err := strconv.ParseBool(text); err == nil {
			return b, nil
		}
	}
	return false, fmt.Errorf("%.200q is neither true nor false", text)
}
