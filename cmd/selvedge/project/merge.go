package project

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// A manifest is merged as text, because a YAML encoder would change the blank lines, quotes and indentation of its author.

// outline is a manifest with the positions of its sections.
type outline struct {
	lines []string
	top   *yaml.Node // a mapping
}

func parseOutline(text string) (outline, error) {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		return outline{}, err
	}
	if len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return outline{}, errors.New("the file has no sections; begin it with a line such as \"edition: 2\"")
	}
	return outline{strings.Split(strings.TrimSuffix(text, "\n"), "\n"), document.Content[0]}, nil
}

// section returns the key and the value of a section, and the number of its last line. The key is nil if it is missing.
func (o outline) section(name string) (key, entries *yaml.Node, last int) {
	for i := 0; i < len(o.top.Content); i += 2 {
		if key = o.top.Content[i]; key.Value != name {
			continue
		}
		if last = len(o.lines); i+2 < len(o.top.Content) {
			last = o.top.Content[i+2].Line - 1
		}
		// Blank lines and unindented comments belong to the next section.
		for last > key.Line && (strings.TrimSpace(o.lines[last-1]) == "" || strings.HasPrefix(o.lines[last-1], "#")) {
			last--
		}
		return key, o.top.Content[i+1], last
	}
	return nil, nil, 0
}

// entryLines returns the lines of an add-on's section, with their comments, except the entries in skip. They lose their indentation.
func (o outline) entryLines(name string, skip map[string]any) (lines []string) {
	key, entries, last := o.section(name)
	begin := key.Line
	for i := 0; i < len(entries.Content); i += 2 {
		end := last
		if i+2 < len(entries.Content) {
			for end = entries.Content[i+2].Line - 1; strings.HasPrefix(strings.TrimSpace(o.lines[end-1]), "#"); {
				end--
			}
		}
		if _, skipped := skip[entries.Content[i].Value]; !skipped {
			for _, line := range o.lines[begin:end] {
				lines = append(lines, strings.TrimPrefix(line, "  "))
			}
		}
		begin = end
	}
	return lines
}

func indented(lines []string, spaces int) (out []string) {
	for _, line := range lines {
		out = append(out, strings.TrimRight(strings.Repeat(" ", spaces)+line, " "))
	}
	return out
}

// addEntries returns the manifest with lines added to a section, which it creates if necessary.
func (o outline) addEntries(name string, lines []string) (string, error) {
	key, entries, last := o.section(name)
	switch {
	case o.top.Style == yaml.FlowStyle && len(o.top.Content) == 0: // the manifest {}
		o.lines[o.top.Line-1] = strings.Replace(o.lines[o.top.Line-1], "{}", "", 1)
		fallthrough
	case key == nil:
		o.lines = slices.Concat(o.lines, []string{"", name + ":"}, indented(lines, 2))
	case entries.Kind == yaml.MappingNode && entries.Style != yaml.FlowStyle:
		o.lines = slices.Insert(o.lines, last, indented(lines, entries.Content[0].Column-1)...)
	case isNull(entries) && entries.Value == "":
		o.lines = slices.Insert(o.lines, last, indented(lines, 2)...)
	case entries.Kind == yaml.SequenceNode && entries.Style != yaml.FlowStyle: // secrets, as a list of names
		for _, item := range entries.Content {
			line := []rune(o.lines[item.Line-1])
			before, rest := string(line[:item.Column-1]), string(line[item.Column-1:])
			text, _, _ := strings.Cut(rest, " ")
			o.lines[item.Line-1] = strings.TrimRight(before, "- ") + "  " + text + ":" + rest[len(text):]
		}
		o.lines = slices.Insert(o.lines, last, indented(lines, 2)...)
	case entries.Style == yaml.FlowStyle && entries.Line == key.Line:
		own, err := blockEntries(entries)
		if err != nil {
			return "", err
		}
		o.lines[key.Line-1] = strings.TrimSpace(name + ": " + entries.LineComment)
		o.lines = slices.Insert(o.lines, key.Line, indented(append(own, lines...), 2)...)
	default:
		return "", errNotBlockStyle(name)
	}
	return strings.Join(o.lines, "\n") + "\n", nil
}

// blockEntries returns a line for each entry of {a: b} or [a].
func blockEntries(flow *yaml.Node) ([]string, error) {
	block := &yaml.Node{Kind: yaml.MappingNode, Content: flow.Content}
	if flow.Kind == yaml.SequenceNode {
		block.Content = nil
		for _, item := range flow.Content {
			block.Content = append(block.Content, item, &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle})
		}
	}
	if len(block.Content) == 0 {
		return nil, nil
	}
	text, err := yaml.Marshal(block)
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n"), err
}

func errNotBlockStyle(section string) error {
	return fmt.Errorf("the section %s cannot be extended as it is written; write \"%[1]s:\" on a line of its own, and indent its entries below, without anchors", section)
}

// decodeSections returns the values of a manifest. A list of secrets becomes a mapping, and an entry without options an empty one.
func decodeSections(text string) (sections object, err error) {
	err = yaml.Unmarshal([]byte(text), &sections)
	if names, ok := sections["secrets"].([]any); ok {
		secrets := object{}
		for _, name := range names {
			secrets[fmt.Sprint(name)] = nil
		}
		sections["secrets"] = secrets
	}
	for name, options := range asObject(sections["secrets"]) {
		asObject(sections["secrets"])[name] = asObject(options)
	}
	return sections, err
}

// mergeManifest adds the entries of an add-on's sections to a manifest, whose comments and layout stay. It leaves out the entries
// that the manifest has, and lists them as clashes.
func mergeManifest(manifest, addition []byte) (merged []byte, clashes []string, err error) {
	if !utf8.Valid(manifest) {
		return nil, nil, errors.New("the file is not UTF-8; save it in that encoding")
	}
	text, hasBOM := strings.CutPrefix(strings.ReplaceAll(string(manifest), "\r\n", "\n"), "\ufeff")
	added, err := parseOutline(string(addition))
	if err != nil {
		return nil, nil, err
	}
	for i := 0; i < len(added.top.Content); i += 2 {
		var taken []string
		if text, taken, err = mergeSection(text, added, added.top.Content[i].Value); err != nil {
			return nil, nil, err
		}
		clashes = append(clashes, taken...)
	}
	if strings.Contains(string(manifest), "\r\n") {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if hasBOM {
		text = "\ufeff" + text
	}
	return []byte(text), clashes, nil
}

// mergeSection merges one section. It parses its result, so a layout that addEntries misjudges is refused and never changes a value.
func mergeSection(text string, added outline, name string) (merged string, clashes []string, err error) {
	own, err := parseOutline(text)
	if err != nil {
		return "", nil, err
	}
	want, err := decodeSections(text)
	if err != nil {
		return "", nil, err
	}
	addedSections, err := decodeSections(strings.Join(added.lines, "\n"))
	if err != nil {
		return "", nil, err
	}
	existing, entries := asObject(want[name]), asObject(addedSections[name])
	for _, entry := range sortedKeys(entries) {
		if _, taken := existing[entry]; taken {
			clashes = append(clashes, name+"."+entry)
		}
	}
	if merged, err = own.addEntries(name, added.entryLines(name, existing)); err != nil {
		return "", nil, err
	}
	maps.Copy(entries, existing)
	want[name] = entries
	if got, err := decodeSections(merged); err != nil || !reflect.DeepEqual(got, want) {
		return "", nil, errNotBlockStyle(name)
	}
	return merged, clashes, nil
}
