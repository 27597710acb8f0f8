package typegen

import "strings"

// crdtNode is a field with a CRDT type, or an object that leads to such fields. The document itself is such an object.
type crdtNode struct {
	kind   string // empty for an object
	fields map[string]*crdtNode
}

func (n *crdtNode) add(path []string, declaration any) {
	for _, name := range path {
		if n.fields == nil {
			n.fields = map[string]*crdtNode{}
		}
		if n.fields[name] == nil {
			n.fields[name] = &crdtNode{}
		}
		n = n.fields[name]
	}
	if options, ok := declaration.(object); ok {
		declaration = options["type"]
	}
	n.kind, _ = declaration.(string)
}

// adjustType adapts the TypeScript type from a field's schema to the field's CRDT type.
func (n *crdtNode) adjustType(typ string) string {
	switch {
	case n.kind == "counter" && typ == anyType:
		return "number"
	case n.kind == "set" && typ == anyType:
		return arrayOf(anyType)
	case n.kind == "multi": // concurrent values show as an array
		return union([]string{typ, arrayOf(typ)})
	}
	return typ
}

// splitPath splits a path at the dots outside backticks. Within backticks, two stand for one.
func splitPath(text string) (path []string) {
	var name strings.Builder
	quoted := false
	for i := 0; i < len(text); i++ {
		switch {
		case quoted && strings.HasPrefix(text[i:], "``"):
			name.WriteByte('`')
			i++
		case text[i] == '`':
			quoted = !quoted
		case text[i] == '.' && !quoted:
			path = append(path, name.String())
			name.Reset()
		default:
			name.WriteByte(text[i])
		}
	}
	return append(path, name.String())
}
