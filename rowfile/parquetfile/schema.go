package parquetfile

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/selvedge-db/selvedge/value"
)

const (
	maxSchemaDepth  = 200 // levels have to fit a byte
	maxSchemaFields = 50_000
)

// shape is the JSON that a field becomes.
type shape uint8

const (
	shapeScalar shape = iota
	shapeObject
	shapeList    // the one child is repeated, and is the array
	shapeWrapper // a group between a list and its element
	shapeMap     // the one child is repeated, and has a key and maybe a value
)

// field is a node of the schema.
type field struct {
	name       string
	label      []byte // the name as JSON, and a colon
	shape      shape
	repetition format.FieldRepetitionType
	rep, def   byte // the repetition and definition levels of a value that is present
	children   []*field
	columns    []*column // the columns of all leaves under this field
	scalar     scalarConverter
	// Files from Writer set these flags in their metadata. nullIsAbsent: NULL means that the document lacks the member. isRest:
	// this is the overflow column, with the members that fit no other column.
	nullIsAbsent, isRest bool
}

// schemaParser builds the schema tree from the flat list in the footer.
type schemaParser struct {
	reader   *Reader
	elements []format.SchemaElement
	columns  []*column
}

func (r *Reader) parseSchema(elements []format.SchemaElement) (*field, error) {
	if len(elements) < 2 {
		return nil, fmt.Errorf("the Parquet file has no columns")
	}
	if len(elements) > maxSchemaFields {
		return nil, fmt.Errorf("the Parquet file has %d fields, and the limit is %d; write it with fewer columns", len(elements), maxSchemaFields)
	}
	p, root := &schemaParser{reader: r, elements: elements[1:]}, &field{shape: shapeObject}
	if err := p.parseChildren(root, elements[0].NumChildren.V, "", 0); err != nil {
		return nil, err
	}
	if len(p.elements) > 0 {
		return nil, corruptionf("its schema has fields outside the tree")
	}
	return root, nil
}

func (p *schemaParser) parseChildren(parent *field, count int32, prefix string, depth int) error {
	if depth > maxSchemaDepth {
		return fmt.Errorf("the columns of the Parquet file are nested more than %d levels deep; write them as JSON text", maxSchemaDepth)
	}
	if count <= 0 {
		return corruptionf("the group %q of its schema has no fields", parent.name)
	}
	first, names := len(p.columns), map[string]bool{}
	for range count {
		if len(p.elements) == 0 {
			return corruptionf("its schema ends too early")
		}
		child, err := p.parseField(parent, prefix, depth)
		if err != nil {
			return err
		}
		if names[child.name] {
			return fmt.Errorf("the Parquet file has two columns %q; rename one of them", prefix+child.name)
		}
		names[child.name], parent.children = true, append(parent.children, child)
	}
	parent.columns = p.columns[first:]
	return nil
}

func (p *schemaParser) parseField(parent *field, prefix string, depth int) (*field, error) {
	e := &p.elements[0]
	p.elements = p.elements[1:]
	f := &field{name: e.Name, label: append(value.AppendQuoted(nil, e.Name), ':'), repetition: e.RepetitionType.V, rep: parent.rep, def: parent.def}
	path := fmt.Sprintf("%.200s", prefix+e.Name) // only messages use it
	switch {
	case !utf8.ValidString(e.Name):
		return nil, corruptionf("the name of column %q is not valid UTF-8", path)
	case f.repetition == format.Repeated:
		f.rep, f.def = f.rep+1, f.def+1
	case f.repetition == format.Optional:
		f.def++
	case f.repetition != format.Required:
		return nil, corruptionf("column %q has the unknown repetition %d", path, f.repetition)
	}
	if _, ok := e.LogicalType.Value.(*format.VariantType); ok {
		return nil, fmt.Errorf("column %q has the type VARIANT, which can't be read; cast it to JSON when you write the file", path)
	}
	if e.Type.Valid && e.NumChildren.V == 0 {
		c := &column{reader: p.reader, path: path, physical: e.Type.V, width: widthOf(e), maxRep: f.rep, maxDef: f.def}
		if f.scalar = scalarOf(e, c); f.scalar.append == nil || c.width < 0 {
			return nil, corruptionf("the type of column %q contradicts how it is stored", path)
		}
		p.columns = append(p.columns, c)
		f.columns = []*column{c}
		return f, nil
	}
	if err := p.parseChildren(f, e.NumChildren.V, path+".", depth+1); err != nil {
		return nil, err
	}
	f.setShape(e)
	return f, nil
}

// widthOf returns the bytes of a value: 0 if they vary, and -1 for an impossible type.
func widthOf(e *format.SchemaElement) int {
	switch e.Type.V {
	case format.Boolean:
		return 1
	case format.Int32, format.Float:
		return 4
	case format.Int64, format.Double:
		return 8
	case format.Int96:
		return 12
	case format.ByteArray:
		return 0
	case format.FixedLenByteArray:
		if e.TypeLength.V > 0 {
			return int(e.TypeLength.V)
		}
	}
	return -1
}

// setShape follows the rules of the format for lists and maps, including those for files of older writers.
func (f *field) setShape(e *format.SchemaElement) {
	f.shape = shapeObject
	child := f.children[0]
	if len(f.children) > 1 || child.repetition != format.Repeated {
		return
	}
	_, isList := e.LogicalType.Value.(*format.ListType)
	_, isMap := e.LogicalType.Value.(*format.MapType)
	converted := func(t deprecated.ConvertedType) bool { return e.ConvertedType.Valid && e.ConvertedType.V == t }
	switch {
	case isList || converted(deprecated.List):
		f.shape = shapeList
		if len(child.children) == 1 && child.children[0].repetition != format.Repeated && child.name != "array" && !strings.HasSuffix(child.name, "_tuple") {
			child.shape = shapeWrapper
		}
	case (isMap || converted(deprecated.Map) || converted(deprecated.MapKeyValue)) && (len(child.children) == 1 || len(child.children) == 2):
		f.shape = shapeMap
	}
}

// typeName returns the type of a column, for Column.Type.
func (f *field) typeName() string {
	switch {
	case f.repetition == format.Repeated || f.shape == shapeList:
		return "array"
	case f.shape == shapeScalar:
		return f.scalar.typeName
	}
	return "object"
}
