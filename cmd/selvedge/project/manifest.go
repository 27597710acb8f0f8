package project

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/selvedge-db/selvedge/rowfile"
)

const (
	maxDepth = 200
	// maxAliasBytes bounds what aliases add to a manifest, since nested ones grow exponentially.
	maxAliasBytes = 8 << 20
	// nodeOverheadBytes is charged against maxAliasBytes for each value, in addition to its text.
	nodeOverheadBytes = 64
)

// leadingExclamation matches a "!" at the beginning of a value, after an optional YAML anchor.
var leadingExclamation = regexp.MustCompile(`^(&[\w-]+\s+)?!`)

var syntaxErrorLine = regexp.MustCompile(`^line (\d+): (.*)`)

// readManifest parses selvedge.yaml, in which an application declares its collections, roles and other objects, and checks it against its JSON
// Schema. It returns nil if the file cannot be parsed.
func (l *loader) readManifest() object {
	text, ok := l.readText(ManifestFile, Position{File: ManifestFile})
	if !ok {
		return nil
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var top *yaml.Node
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		switch {
		case errors.Is(err, io.EOF) && top == nil:
			// An editor truncates the file before it writes. Applying that state would remove everything.
			l.failf(Position{File: ManifestFile}, "the file is empty; write {} if the project needs no declarations")
			return nil
		case errors.Is(err, io.EOF):
			d := &manifestDecoder{loader: l, exclamations: exclamationMarks(string(text)), expanding: map[*yaml.Node]bool{}}
			manifest, _ := d.decodeValue(top, manifestSchema(), nil).(object)
			return manifest
		case err != nil:
			l.reportSyntax(string(text), err)
			return nil
		case len(document.Content) == 0 || isNull(document.Content[0]):
		case top != nil:
			l.failf(Position{ManifestFile, document.Line}, "a second YAML document begins; remove the line ---")
		default:
			top = document.Content[0]
		}
	}
}

// reportSyntax adds the usual causes to an error of the parser, whose own message seldom names them.
func (l *loader) reportSyntax(text string, err error) {
	at, message := Position{File: ManifestFile}, strings.TrimPrefix(err.Error(), "yaml: ")
	if m := syntaxErrorLine.FindStringSubmatch(message); m != nil {
		at.Line, _ = strconv.Atoi(m[1]) // the pattern admits only digits
		message = m[2]
	}
	l.failf(at, "%s; check the indentation from here on, and quote text that contains \": \" or begins with one of @ * & ! %% ` [ {", message)
	for i, line := range strings.Split(text, "\n") {
		indentation := line[:len(line)-len(strings.TrimLeft(line, " \t\u00a0"))]
		if i+1 >= at.Line && strings.ContainsAny(indentation, "\t\u00a0") {
			l.failf(Position{ManifestFile, i + 1}, "the line is indented with a tab or a no-break space; YAML needs spaces")
		} else if strings.Contains(line, ":\u00a0") {
			l.failf(Position{ManifestFile, i + 1}, "a no-break space follows the colon; replace it with a space")
		} else if strings.HasPrefix(line, "```") {
			l.failf(Position{ManifestFile, i + 1}, "this is a code fence of Markdown; remove the line")
		}
	}
}

// manifestDecoder turns YAML into JSON values and checks them against the schema. Where the schema asks for
// text, a scalar is taken as it is written, so 007 and 1.10 keep their digits.
type manifestDecoder struct {
	*loader
	expanding    map[*yaml.Node]bool // the anchors whose aliases enclose the current value
	aliasBytes   int                 // charged against maxAliasBytes so far
	exclamations map[[2]int]bool     // by line and column; see exclamationMarks
}

func (d *manifestDecoder) reject(n *yaml.Node, path []string, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	if len(path) > 0 {
		message = strings.Join(path, ".") + ": " + message
	}
	d.failf(Position{ManifestFile, n.Line}, "%s", message)
}

// exclamationMarks finds the places where a value may begin with a lone "!". The parser drops that without a trace,
// which would turn the access condition "! d.hidden" into its opposite.
func exclamationMarks(text string) map[[2]int]bool {
	marks, line, column := map[[2]int]bool{}, 1, 0
	text = strings.ReplaceAll(text, "\r\n", "\n")
	for i, r := range text {
		switch column++; r {
		case '!', '&':
			marks[[2]int{line, column}] = leadingExclamation.MatchString(text[i:])
		case '\n', '\r', '\u0085', '\u2028', '\u2029':
			line, column = line+1, 0
		}
	}
	return marks
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// decodeValue converts n to a JSON value of a type that the schema allows. If it cannot, it reports a problem and returns nil.
func (d *manifestDecoder) decodeValue(n *yaml.Node, schema object, path []string) any {
	if len(d.expanding) > 0 {
		d.aliasBytes += nodeOverheadBytes + len(n.Value)
	}
	switch {
	case n.Kind == yaml.AliasNode:
		return d.decodeAlias(n, schema, path)
	case len(path) > maxDepth:
		d.reject(n, nil, "values are nested more than %d deep", maxDepth)
		return nil
	case n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str":
		d.reject(n, path, "YAML parses %s as a tag; quote text that begins with !", n.Tag)
		return nil
	case n.Style&yaml.TaggedStyle == 0 && n.Kind == yaml.ScalarNode && d.exclamations[[2]int{n.Line, n.Column}]:
		d.reject(n, path, "YAML parses ! as a tag; quote text that begins with !")
		return nil
	}
	choices := alternatives(schema)
	for _, jsonType := range possibleTypes(n) {
		chosen, ok := alternativeFor(choices, jsonType)
		switch {
		case !ok:
			continue
		case jsonType == "object":
			return d.decodeMapping(n, chosen, path)
		case jsonType == "array":
			return d.decodeSequence(n, asObject(chosen["items"]), path)
		}
		return d.decodeScalar(n, jsonType, chosen, path)
	}
	d.reject(n, path, "want %s, got %s", describeTypes(choices), describeNode(n))
	return nil
}

func (d *manifestDecoder) decodeAlias(n *yaml.Node, schema object, path []string) any {
	switch {
	case d.expanding[n.Alias]:
		d.reject(n, nil, "the anchor %s contains itself", n.Value)
		return nil
	case d.aliasBytes > maxAliasBytes:
		d.failf(Position{File: ManifestFile}, "aliases expand to more than %d MiB", maxAliasBytes>>20)
		return nil
	}
	d.expanding[n.Alias] = true
	defer delete(d.expanding, n.Alias)
	return d.decodeValue(n.Alias, schema, path)
}

// possibleTypes lists the JSON types that a node can stand for, the most natural first.
func possibleTypes(n *yaml.Node) []string {
	switch tag := n.ShortTag(); {
	case n.Kind == yaml.MappingNode:
		return []string{"object"}
	case n.Kind == yaml.SequenceNode:
		return []string{"array"}
	case tag == "!!null":
		return []string{"null", "object"} // a name alone declares an object without options
	case tag == "!!bool":
		return []string{"boolean", "string"}
	case tag == "!!int":
		return []string{"number", "integer", "string"}
	case tag == "!!float":
		return []string{"number", "string"}
	}
	return []string{"string"}
}

func describeNode(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case isNull(n):
		return "no value"
	}
	return fmt.Sprintf("%.60q", n.Value)
}

func (d *manifestDecoder) decodeScalar(n *yaml.Node, jsonType string, schema object, path []string) any {
	switch jsonType {
	case "null":
		return nil
	case "boolean":
		return strings.EqualFold(n.Value, "true")
	case "number", "integer":
		if !rowfile.IsNumber(n.Value) {
			d.reject(n, path, "%s is ambiguous; quote it if it is text, or write a plain decimal number", n.Value)
			return nil
		}
		return json.Number(n.Value)
	}
	if allowed := stringsOf(schema["enum"]); len(allowed) > 0 && !slices.Contains(allowed, n.Value) {
		d.reject(n, path, "unknown value %q%s", n.Value, suggest(n.Value, allowed))
	}
	return n.Value
}

// enter returns the path of a mapping entry or list item, and records its line.
func (d *manifestDecoder) enter(path []string, name string, n *yaml.Node) []string {
	path = append(slices.Clip(path), name)
	d.positions[pathKey(path...)] = Position{ManifestFile, n.Line}
	return path
}

func (d *manifestDecoder) decodeSequence(n *yaml.Node, items object, path []string) []any {
	list := make([]any, len(n.Content))
	for i, item := range n.Content {
		list[i] = d.decodeValue(item, items, d.enter(path, strconv.Itoa(i), item))
	}
	return list
}

func (d *manifestDecoder) decodeMapping(n *yaml.Node, schema object, path []string) object {
	out, lines := d.inheritedMembers(n, schema, path), map[string]int{}
	properties := asObject(schema["properties"])
	for pair := range slices.Chunk(n.Content, 2) {
		key, v := pair[0], pair[1]
		member, known := properties[key.Value]
		if !known {
			member = schema["additionalProperties"]
		}
		if len(d.expanding) > 0 {
			d.aliasBytes += nodeOverheadBytes + len(key.Value)
		}
		switch {
		case key.Kind != yaml.ScalarNode:
			d.reject(key, path, "a name must be text; quote it")
		case key.ShortTag() == "!!merge":
		case lines[key.Value] != 0:
			d.reject(key, path, "%q appears twice, first in line %d", key.Value, lines[key.Value])
		case n.Style&yaml.FlowStyle != 0 && isNull(v) && v.Value == "":
			d.reject(key, path, "%q has no value; inside { }, put a space after each colon and quote text that contains a comma", key.Value)
		case member == false:
			d.reject(key, path, "unknown member %q%s", key.Value, suggest(key.Value, sortedKeys(properties)))
		default:
			lines[key.Value] = key.Line
			out[key.Value] = d.decodeValue(v, asObject(member), d.enter(path, key.Value, key))
		}
	}
	return out
}

// inheritedMembers returns the members that a mapping inherits through "<<". Earlier sources take precedence.
func (d *manifestDecoder) inheritedMembers(n *yaml.Node, schema object, path []string) object {
	out := object{}
	for pair := range slices.Chunk(n.Content, 2) {
		if pair[0].ShortTag() != "!!merge" {
			continue
		}
		sources := pair[1:]
		if pair[1].Kind == yaml.SequenceNode {
			sources = pair[1].Content
		}
		for _, source := range sources {
			inherited, ok := d.decodeValue(source, schema, path).(object)
			if !ok {
				d.reject(source, path, "<< needs a mapping or a list of mappings")
			}
			for name, v := range inherited {
				if _, taken := out[name]; !taken {
					out[name] = v
				}
			}
		}
	}
	return out
}
