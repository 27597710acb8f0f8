// Package yamltext parses the YAML files that users write: the configuration and a project's manifest.
//
// The library follows YAML 1.2 more strictly than the files of earlier releases had to. This package accepts their forms too:
// [user:, order:] is a list of two texts, {separator: -} needs no quotes, and a comment may directly follow a quote or a bracket.
package yamltext

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// While a text is parsed, these stand for the colons and dashes that the parser would take for syntax. Unicode reserves them
// for such internal use. Each replaces one character, so columns stay right.
const (
	hiddenColon = "\ufdd0"
	hiddenDash  = "\ufdd1"
)

var (
	trailingColon = regexp.MustCompile(`([^\s"',\[\]{}][ \t]*):([,\]}])`)
	loneDash      = regexp.MustCompile(`([\s,\[{])-([,\]}])`)
	anchorName    = regexp.MustCompile(`^[\w-]*$`)
	reveal        = strings.NewReplacer(hiddenColon, ":", hiddenDash, "-")
)

// Parse returns the documents of a text in UTF-8. With an error, it returns those that come before the mistake.
func Parse(text []byte) ([]*yaml.Node, error) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	text = trailingColon.ReplaceAll(text, []byte("${1}"+hiddenColon+"${2}"))
	for loneDash.Match(text) { // the matches in [-,-] overlap
		text = loneDash.ReplaceAll(text, []byte("${1}"+hiddenDash+"${2}"))
	}
	for {
		documents, err := load(text)
		mistake, ok := errors.AsType[*yaml.LoadError](err)
		if !ok {
			return documents, err
		}
		runes, at := bytes.Runes(text), mistake.Mark.Index
		if mistake.Message != "found a comment without preceding whitespace" || at == 0 || at >= len(runes) || runes[at] != '#' || runes[at-1] == ' ' {
			return documents, syntaxError(mistake)
		}
		text = []byte(string(slices.Insert(runes, at, ' ')))
	}
}

func load(text []byte) (documents []*yaml.Node, err error) {
	loader, err := yaml.NewLoader(bytes.NewReader(text), yaml.WithV3Defaults())
	if err != nil {
		return nil, err
	}
	for {
		document := new(yaml.Node)
		if err := loader.Load(document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return documents, err
		}
		if err := restore(document, false); err != nil {
			return documents, err
		}
		documents = append(documents, document)
	}
}

// restore puts the hidden characters back. It refuses an anchor with punctuation, which is more likely the start of a password.
func restore(n *yaml.Node, isKey bool) error {
	if !anchorName.MatchString(n.Anchor) {
		return fmt.Errorf("yaml: line %d: YAML reads a value that begins with & as an anchor; put it in quotes", n.Line)
	}
	for _, text := range []*string{&n.Value, &n.HeadComment, &n.LineComment, &n.FootComment} {
		*text = reveal.Replace(*text)
	}
	if n.Tag == "!!merge" && !isKey { // the library would drop the value <<
		n.Tag = "!!str"
	}
	for i, child := range n.Content {
		if err := restore(child, n.Kind == yaml.MappingNode && i%2 == 0); err != nil {
			return err
		}
	}
	return nil
}

// syntaxError names the line from which on to look for the mistake. The library names the one where it gave up, which for an
// unclosed quote is the end of the file.
func syntaxError(mistake *yaml.LoadError) error {
	line := mistake.Mark.Line
	if mistake.ContextMark.Line > 1 {
		line = mistake.ContextMark.Line
	}
	if mistake.Stage == yaml.ParserStage && line > 1 {
		line-- // the key of a list or mapping is usually in the line above it
	}
	message := reveal.Replace(mistake.Message)
	if line == 0 {
		return errors.New("yaml: " + message)
	}
	return fmt.Errorf("yaml: line %d: %s", line, message)
}
