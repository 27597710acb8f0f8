package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"testing"

	"github.com/twmb/avro"
)

func TestAvroOfTheLibraryBecomesJSON(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	for _, c := range []struct {
		schema string
		value  any
		want   string
	}{
		{`"boolean"`, true, `true`},
		{`"int"`, -3, `-3`},
		{`"long"`, int64(math.MinInt64), `-9223372036854775808`},
		{`"float"`, 0.1, `0.1`},
		{`{"type":"array","items":"double"}`, []float64{1.5, math.NaN()}, `[1.5,null]`},
		{`{"type":"map","values":["null","string"]}`, object{"a": `"ü`}, `{"a":"\"ü"}`},
		{`"bytes"`, []byte{255}, `"/w=="`},
		{`{"type":"enum","name":"E","symbols":["A","B"]}`, "B", `"B"`},
		{`{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`, big.NewRat(-12345, 100), `-123.45`},
		{`{"type":"fixed","name":"D","size":8,"logicalType":"decimal","precision":9,"scale":3}`, big.NewRat(1, 200), `0.005`},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, [16]byte{1}, `"01000000-0000-0000-0000-000000000000"`},
		{`{"type":"long","logicalType":"timestamp-millis"}`, 5, `5`},
		{`{"type":"long","logicalType":"timestamp-micros"}`, 5, `"1970-01-01T00:00:00.000005Z"`},
		{`{"type":"record","name":"a.L","fields":[{"name":"n","type":["null","L"]}]}`, object{"n": object{"n": nil}}, `{"n":{"n":null}}`},
		{`{"type":"record","name":"R","namespace":"a","fields":[{"name":"x","type":{"type":"enum","name":"E","symbols":["A"]}},
{"name":"y","type":{"type":"enum","name":"b.E","symbols":["B"]}},{"name":"z","type":"E"}]}`, object{"x": "A", "y": "B", "z": "A"}, `{"x":"A","y":"B","z":"A"}`},
	} {
		data, err := avro.MustParse(c.schema).Encode(c.value)
		check(t, err)
		s, err := parseAvro([]string{c.schema})
		check(t, err)
		if got, err := s.toJSON(data); string(got) != c.want {
			t.Errorf("%s gives %s (%v), want %s", c.schema, got, err, c.want)
		}
		longer := append(data, 0)
		for n := range len(longer) + 1 {
			if _, err := s.toJSON(longer[:n]); n != len(data) && !errors.Is(err, errAvroMismatch) {
				t.Errorf("%s with %d of %d bytes: %v", c.schema, n, len(data), err)
			}
		}
	}
}

func TestAvroBlocksWithSizesAndWrongDefaults(t *testing.T) {
	t.Parallel()
	s, err := parseAvro([]string{`{"type":"record","name":"R","fields":[{"name":"a","default":"x","type":{"type":"array","items":"int"}}]}`})
	check(t, err)
	if got, err := s.toJSON([]byte{3, 4, 2, 4, 2, 6, 0}); string(got) != `{"a":[1,2,3]}` {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestAvroOutputIsBounded(t *testing.T) {
	t.Parallel()
	doubling := []string{`{"type":"record","name":"R0","fields":[]}`}
	for i := range 50 {
		doubling = append(doubling, fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":"R%d"},{"name":"b","type":"R%[2]d"}]}`, i+1, i))
	}
	for _, texts := range [][]string{doubling, {`{"type":"array","items":"null"}`}, {`{"type":"record","name":"R","fields":[{"name":"a","type":"R"}]}`}} {
		s, err := parseAvro(texts)
		check(t, err)
		d := avroDecoder{schema: s, in: binary.AppendVarint(nil, math.MaxInt64)}
		if d.value(s.root, 0); !errors.Is(d.err, errAvroTooLarge) || len(d.out) > maxAvroJSONBytes+1000 {
			t.Errorf("%s gives %d bytes and %v", texts[0], len(d.out), d.err)
		}
	}
}
