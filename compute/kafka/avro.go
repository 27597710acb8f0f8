package kafka

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"

	"github.com/selvedge-db/selvedge/value"
)

// The library parses and checks schemas. Its decoder has no limit on the size of a result, and nulls and records take no bytes in Avro,
// so a short value could fill the memory. This file therefore converts values itself, and stops at maxAvroJSONBytes.

const (
	maxAvroJSONBytes = 4 << 20
	maxAvroDepth     = 200 // unions count
	maxAvroNameBytes = 512 // a namespace is repeated in the full name of each type below it
	maxDecimalDigits = 300
)

var (
	errAvroMismatch = errors.New("the Avro value does not match its schema: check that schema.registry.url names the registry of the producer")
	errAvroTooLarge = fmt.Errorf("the Avro value gives more than %d bytes, %d levels or %d digits: divide it", maxAvroJSONBytes, maxAvroDepth, maxDecimalDigits)
)

type avroSchema struct {
	root        *avro.SchemaNode
	definitions map[*avro.SchemaNode]*avro.SchemaNode // of the nodes that only name a type
}

// parseAvro parses the last of texts. The others define types that it refers to.
func parseAvro(texts []string) (*avroSchema, error) {
	var fields []string // as the fields of one record, the schemas share their names
	for i, text := range texts {
		v, err := value.Parse([]byte(text), value.DefaultLimits)
		if err != nil {
			return nil, fmt.Errorf("it is not JSON: %w", err)
		}
		if v, err = writerSchema(v); err != nil {
			return nil, err
		}
		fields = append(fields, fmt.Sprintf(`{"name":"schema%d","type":%s}`, i, v))
	}
	parsed, err := avro.Parse(`{"type":"record","name":"_schemas","fields":[` + strings.Join(fields, ",") + `]}`)
	if err != nil {
		return nil, fmt.Errorf("it is not valid Avro: %w", err)
	}
	all := parsed.Root()
	s := &avroSchema{root: &all.Fields[len(texts)-1].Type, definitions: map[*avro.SchemaNode]*avro.SchemaNode{}}
	s.resolve(all, "", map[string]*avro.SchemaNode{})
	return s, nil
}

// writerSchema keeps the attributes that say how values are written. In particular it drops defaults, which registries accept unchecked.
func writerSchema(v value.Value) (_ value.Value, err error) {
	switch v.Kind() {
	case value.KindArray:
		items := make([]value.Value, v.Len())
		for i, item := range v.Items() {
			if items[i], err = writerSchema(item); err != nil {
				return v, err
			}
		}
		return value.OwnItems(items), nil
	case value.KindObject:
		var kept []value.Member
		for _, m := range v.Members() {
			switch m.Name {
			case "type", "name", "namespace", "fields", "items", "values", "symbols", "size", "logicalType", "precision", "scale":
				if m.Value, err = writerSchema(m.Value); err != nil {
					return v, err
				}
				kept = append(kept, m)
			}
		}
		return value.Object(kept...), nil
	}
	if len(v.Str()) > maxAvroNameBytes {
		return v, fmt.Errorf("it has a name of more than %d bytes: shorten it", maxAvroNameBytes)
	}
	return v, nil
}

// resolve fills in the definitions below a node. named holds the types so far, by their full names.
func (s *avroSchema) resolve(n *avro.SchemaNode, namespace string, named map[string]*avro.SchemaNode) {
	fullName := func(namespace, name string) string {
		if strings.Contains(name, ".") {
			return name
		}
		return namespace + "." + name
	}
	if n == nil { // the element of a reference to a type with the name array or map
		return
	}
	switch n.Type {
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
	case "enum", "fixed":
		named[fullName(n.Namespace, n.Name)] = n
	case "record", "error":
		name := fullName(n.Namespace, n.Name)
		named[name] = n
		for i := range n.Fields {
			s.resolve(&n.Fields[i].Type, name[:strings.LastIndexByte(name, '.')], named)
		}
	case "array":
		s.resolve(n.Items, namespace, named)
	case "map":
		s.resolve(n.Values, namespace, named)
	case "union":
		for i := range n.Branches {
			s.resolve(&n.Branches[i], namespace, named)
		}
	default:
		s.definitions[n] = cmp.Or(named[fullName(namespace, n.Type)], named[fullName("", n.Type)])
	}
}

// toJSON converts one value in Avro's binary encoding.
func (s *avroSchema) toJSON(data []byte) ([]byte, error) {
	d := avroDecoder{schema: s, in: data}
	d.value(s.root, 0)
	if !d.require(len(d.in) == 0, errAvroMismatch) {
		return nil, d.err
	}
	return d.out, nil
}

// avroDecoder keeps its first error. Each value adds to out, so the limit on out also bounds the work.
type avroDecoder struct {
	schema  *avroSchema
	in, out []byte
	err     error
}

// require records err unless ok, and reports whether decoding goes on.
func (d *avroDecoder) require(ok bool, err error) bool {
	if !ok && d.err == nil {
		d.err = err
	}
	return d.err == nil
}

func (d *avroDecoder) long() int64 {
	n, size := binary.Varint(d.in)
	if !d.require(size > 0, errAvroMismatch) {
		return 0
	}
	d.in = d.in[size:]
	return n
}

func (d *avroDecoder) take(n int64) (taken []byte) {
	if d.require(n >= 0 && n <= int64(len(d.in)), errAvroMismatch) && d.require(n <= int64(maxAvroJSONBytes-len(d.out)), errAvroTooLarge) {
		taken, d.in = d.in[:n], d.in[n:]
	}
	return taken
}

func (d *avroDecoder) index(count int) (i int64, ok bool) {
	i = d.long()
	return i, d.require(i >= 0 && i < int64(count), errAvroMismatch)
}

func (d *avroDecoder) write(v value.Value) { d.out = value.AppendJSON(d.out, v) }

func (d *avroDecoder) value(n *avro.SchemaNode, depth int) {
	if !d.require(n != nil, errAvroMismatch) || !d.require(depth <= maxAvroDepth, errAvroTooLarge) {
		return
	}
	switch n = cmp.Or(d.schema.definitions[n], n); n.Type {
	case "record", "error":
		d.out = append(d.out, '{')
		for i := 0; i < len(n.Fields) && d.err == nil; i++ {
			if i > 0 {
				d.out = append(d.out, ',')
			}
			d.out = append(value.AppendQuoted(d.out, n.Fields[i].Name), ':')
			d.value(&n.Fields[i].Type, depth+1)
		}
		d.out = append(d.out, '}')
	case "array":
		d.blocks('[', ']', func() { d.value(n.Items, depth+1) })
	case "map":
		d.blocks('{', '}', func() {
			d.write(value.String(string(d.take(d.long()))))
			d.out = append(d.out, ':')
			d.value(n.Values, depth+1)
		})
	case "union":
		if i, ok := d.index(len(n.Branches)); ok {
			d.value(&n.Branches[i], depth+1)
		}
	default:
		d.scalar(n)
	}
	d.require(len(d.out) <= maxAvroJSONBytes, errAvroTooLarge)
}

// blocks reads the items of an array or a map.
func (d *avroDecoder) blocks(begin, end byte, item func()) {
	d.out = append(d.out, begin)
	start := len(d.out)
	for count := d.long(); count != 0; count = d.long() {
		if count < 0 { // the size of the block follows
			count = -count
			d.require(d.long() >= 0 && count > 0, errAvroMismatch)
		}
		for ; count > 0 && d.err == nil; count-- {
			if len(d.out) > start {
				d.out = append(d.out, ',')
			}
			item()
		}
	}
	d.out = append(d.out, end)
}

func (d *avroDecoder) scalar(n *avro.SchemaNode) {
	switch n.Type {
	case "null":
		d.write(value.Null())
	case "boolean":
		if b := d.take(1); d.err == nil && d.require(b[0] <= 1, errAvroMismatch) {
			d.write(value.Bool(b[0] == 1))
		}
	case "int":
		i := d.long()
		d.require(i == int64(int32(i)), errAvroMismatch)
		d.write(value.Int(i))
	case "long":
		d.write(longValue(d.long(), n.LogicalType))
	case "float":
		if b := d.take(4); d.err == nil {
			digits := strconv.FormatFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 'g', -1, 32)
			f, _ := strconv.ParseFloat(digits, 64) // gives 0.1, where a conversion gives 0.10000000149
			d.write(value.Float(f))
		}
	case "double":
		if b := d.take(8); d.err == nil {
			d.write(value.Float(math.Float64frombits(binary.LittleEndian.Uint64(b))))
		}
	case "string":
		d.write(value.String(string(d.take(d.long()))))
	case "bytes":
		d.bytes(n, d.take(d.long()))
	case "fixed":
		d.bytes(n, d.take(int64(n.Size)))
	case "enum":
		if i, ok := d.index(len(n.Symbols)); ok {
			d.write(value.String(n.Symbols[i]))
		}
	default:
		d.require(false, fmt.Errorf("the schema uses the type %s before its definition: define it first", n.Type))
	}
}

// longValue gives fine timestamps as texts, because a pipeline would take a number for milliseconds.
func longValue(n int64, logicalType string) value.Value {
	switch logicalType {
	case "timestamp-micros":
		return value.String(time.UnixMicro(n).UTC().Format(time.RFC3339Nano))
	case "timestamp-nanos":
		return value.String(time.Unix(0, n).UTC().Format(time.RFC3339Nano))
	}
	return value.Int(n)
}

func (d *avroDecoder) bytes(n *avro.SchemaNode, b []byte) {
	switch {
	case n.LogicalType == "uuid" && n.Type == "fixed" && len(b) == 16:
		d.out = fmt.Appendf(d.out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	case n.LogicalType != "decimal":
		d.write(value.String(base64.StdEncoding.EncodeToString(b)))
	case d.require(len(b) <= maxDecimalDigits/2 && n.Scale >= 0 && n.Scale <= maxDecimalDigits, errAvroTooLarge):
		unscaled := new(big.Int).SetBytes(b)
		if len(b) > 0 && b[0] >= 0x80 { // two's complement
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
		unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.Scale)), nil)
		d.out = append(d.out, new(big.Rat).SetFrac(unscaled, unit).FloatString(n.Scale)...)
	}
}
