package project

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

const schemaComment = "# yaml-language-server: $schema=" + SchemaFile + "\n"

// simpleText matches the strings whose style the YAML encoder may choose. Others are double-quoted, because its block style can alter them.
var simpleText = regexp.MustCompile(`^[\w/][ -~]*$`)

// encodeManifest writes the sections that are not empty, with the fabric and its settings first.
func encodeManifest(manifest object) ([]byte, error) {
	out := bytes.NewBufferString(schemaComment)
	sections := slices.DeleteFunc(sortedKeys(manifest), func(name string) bool { return name == "fabric" || name == "edition" || name == "failover" })
	for _, section := range slices.Insert(sections, 0, "fabric", "edition", "failover") {
		if isEmpty(manifest[section]) {
			continue
		}
		out.WriteByte('\n')
		encoder := yaml.NewEncoder(out)
		encoder.SetIndent(2)
		if err := encoder.Encode(yamlNode(object{section: manifest[section]})); err != nil {
			return nil, fmt.Errorf("%s: %w", section, err)
		}
		if err := encoder.Close(); err != nil {
			return nil, fmt.Errorf("%s: %w", section, err)
		}
	}
	if out.Len() == len(schemaComment) {
		out.WriteString("{}\n")
	}
	return out.Bytes(), nil
}

func yamlNode(v any) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch v := v.(type) {
	case object:
		n.Kind = yaml.MappingNode
		for _, name := range sortedKeys(v) {
			n.Content = append(n.Content, yamlNode(name), yamlNode(v[name]))
		}
	case []any:
		n.Kind, n.Style = yaml.SequenceNode, yaml.FlowStyle
		for _, item := range v {
			child := yamlNode(item)
			if n.Content = append(n.Content, child); child.Kind != yaml.ScalarNode {
				n.Style = 0
			}
		}
	case string:
		if n.Tag, n.Value = "!!str", v; !simpleText.MatchString(v) {
			n.Style = yaml.DoubleQuotedStyle
		}
	case nil:
		n.Value = "null"
	default:
		n.Value = fmt.Sprint(v)
	}
	return n
}
