package node

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/selvedge-db/selvedge/internal/textinput"
)

// yamlFile is the text of a configuration file as a provider for koanf.
type yamlFile []byte

func (f yamlFile) ReadBytes() ([]byte, error)    { return f, nil }
func (f yamlFile) Read() (map[string]any, error) { return parseYAML(f) }

// parseYAML returns every scalar except null as the text that was written. The key decides
// what a value means: by YAML's own rules the password 01234567 would be the number 342391.
func parseYAML(text []byte) (map[string]any, error) {
	text, err := textinput.Strict("the file", text)
	if err != nil {
		return nil, err
	}
	root, err := parseSingleDocument(text)
	if err != nil {
		return nil, err
	}
	if err := tagAsText(&root); err != nil {
		return nil, err
	}
	var values map[string]any
	err = root.Decode(&values)
	return values, err
}

// parseSingleDocument parses a file whose settings are all in its first YAML document. Those of a later one would not take effect.
func parseSingleDocument(text []byte) (root yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for err = decoder.Decode(&root); err == nil; {
		var next yaml.Node
		if err = decoder.Decode(&next); err == nil && len(next.Content) > 0 && next.Content[0].Tag != "!!null" {
			return root, fmt.Errorf("line %d: --- begins a second YAML document; remove that line, or the settings after it", next.Line)
		}
	}
	if errors.Is(err, io.EOF) {
		return root, nil
	}
	return root, err
}

// tagAsText marks the scalars below n as strings. Its errors do not quote the value, which may be a secret.
func tagAsText(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		switch n.Tag {
		case "!!int", "!!float", "!!bool", "!!timestamp":
			n.Tag = "!!str"
		case "!!null":
			if n.Anchor != "" && n.Value == "" {
				return fmt.Errorf("line %d: YAML reads a value that begins with & as an anchor; put it in quotes", n.Line)
			}
		case "!!str", "!!merge", "!!binary":
		default:
			return fmt.Errorf("line %d: YAML reads a value that begins with ! as a tag; put it in quotes", n.Line)
		}
	}
	for _, child := range n.Content {
		if err := tagAsText(child); err != nil {
			return err
		}
	}
	return nil
}

// plainNumber rewrites YAML's other forms of numbers (1_000, 0x3E8, 1e3) in decimal digits and leaves other texts alone.
// A leading zero does not mean octal.
func plainNumber(text string) string {
	digits := strings.ReplaceAll(text, "_", "")
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	if n, err := strconv.ParseInt(digits, 0, 64); err == nil {
		return strconv.FormatInt(n, 10)
	}
	if f, err := strconv.ParseFloat(digits, 64); err == nil && math.Abs(f) < 1<<53 {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return text
}
