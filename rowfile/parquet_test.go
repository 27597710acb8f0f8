package rowfile_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/selvedge-db/selvedge/rowfile"
)

func parquetOf[T any](t testing.TB, rows []T, options ...parquet.WriterOption) string {
	t.Helper()
	var b bytes.Buffer
	if err := parquet.Write(&b, rows, options...); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// rawParquet builds a Parquet file with one column "v" and one page. A test can set any metadata, valid or not.
type rawParquet struct {
	element format.SchemaElement
	header  format.PageHeader
	codec   format.CompressionCodec
	page    string
	rows    int64

	footerExcess int64 // added to the number of rows in the footer
}

func plainParquet(physical format.Type, logical format.LogicalTypeValue, page string) rawParquet {
	p := rawParquet{page: page, rows: 1}
	p.element = format.SchemaElement{Name: "v", Type: thrift.New(physical), TypeLength: thrift.New(int32(len(page))), LogicalType: format.LogicalType{Value: logical}}
	if physical == format.ByteArray {
		p.page = littleEndian(uint32(len(page))) + page
	}
	p.header.DataPageHeader = thrift.New(format.DataPageHeader{NumValues: 1, DefinitionLevelEncoding: format.RLE})
	p.header.UncompressedPageSize = int32(len(p.page))
	return p
}

func littleEndian(number any) string {
	b, _ := binary.Append(nil, binary.LittleEndian, number)
	return string(b)
}

func (p rawParquet) file() string {
	p.header.CompressedPageSize = int32(len(p.page))
	header, _ := thrift.Marshal(new(thrift.CompactProtocol), &p.header)
	chunk := format.ColumnChunk{MetaData: format.ColumnMetaData{Type: p.element.Type.V, Codec: p.codec, DataPageOffset: 4, TotalCompressedSize: int64(len(header) + len(p.page)),
		NumValues: int64(p.header.DataPageHeader.V.NumValues)}}
	footer, _ := thrift.Marshal(new(thrift.CompactProtocol), &format.FileMetaData{
		Schema:  []format.SchemaElement{{Name: "root", NumChildren: thrift.New[int32](1)}, p.element},
		NumRows: p.rows + p.footerExcess, RowGroups: []format.RowGroup{{NumRows: p.rows, Columns: []format.ColumnChunk{chunk}}}})
	return withFooter(string(header)+p.page, string(footer))
}

func withFooter(pages, footer string) string {
	return "PAR1" + pages + footer + littleEndian(uint32(len(footer))) + "PAR1"
}

func TestParquetLogicalTypes(t *testing.T) {
	t.Parallel()
	millis, micros, nanos := format.TimeUnit{Value: &format.MilliSeconds{}}, format.TimeUnit{Value: &format.MicroSeconds{}}, format.TimeUnit{Value: &format.NanoSeconds{}}
	withConvertedType := func(p rawParquet, converted deprecated.ConvertedType) rawParquet {
		p.element.ConvertedType, p.element.Scale = thrift.New(converted), thrift.New[int32](1)
		return p
	}
	le, fixed := littleEndian, format.FixedLenByteArray
	for want, p := range map[string]rawParquet{
		"true":                             plainParquet(format.Boolean, nil, "\x01"),
		"-9223372036854775808":             plainParquet(format.Int64, nil, le(int64(math.MinInt64))),
		"18446744073709551615":             plainParquet(format.Int64, &format.IntType{BitWidth: 64}, le(int64(-1))),
		"4294967295":                       withConvertedType(plainParquet(format.Int32, nil, le(int32(-1))), deprecated.Uint32),
		"0.1":                              plainParquet(format.Float, nil, le(float32(0.1))),
		"-1.5":                             plainParquet(fixed, &format.Float16Type{}, le(uint16(0xbe00))),
		`"NaN"`:                            plainParquet(format.Double, nil, le(math.NaN())),
		`"-Infinity"`:                      plainParquet(format.Double, nil, le(math.Inf(-1))),
		"-0.050":                           plainParquet(format.Int32, &format.DecimalType{Scale: 3, Precision: 9}, le(int32(-50))),
		"12.3":                             withConvertedType(plainParquet(format.Int64, nil, le(int64(123))), deprecated.Decimal),
		"-23611832414348226068.48":         plainParquet(fixed, &format.DecimalType{Scale: 2, Precision: 22}, "\x80"+strings.Repeat("\x00", 8)),
		`"1969-12-31"`:                     plainParquet(format.Int32, &format.DateType{}, le(int32(-1))),
		`"infinity"`:                       plainParquet(format.Int32, &format.DateType{}, le(int32(math.MaxInt32))),
		`"01:00:00.5"`:                     plainParquet(format.Int32, &format.TimeType{Unit: millis}, le(int32(3_600_500))),
		`"1969-12-31T23:59:59.999999Z"`:    plainParquet(format.Int64, &format.TimestampType{IsAdjustedToUTC: true, Unit: micros}, le(int64(-1))),
		`"1970-01-01T00:00:01.000000001"`:  plainParquet(format.Int64, &format.TimestampType{Unit: nanos}, le(int64(1_000_000_001))),
		`"1970-01-01T00:00:02.000Z"`:       withConvertedType(plainParquet(format.Int64, nil, le(int64(2000))), deprecated.TimestampMillis),
		`"2000-01-01T00:00:00.000000007Z"`: plainParquet(format.Int96, nil, le(int64(7))+le(int32(2451545))),
		`"P14M3DT1.5S"`:                    withConvertedType(plainParquet(fixed, nil, le([]uint32{14, 3, 1500})), deprecated.Interval),
		`"red"`:                            plainParquet(format.ByteArray, &format.EnumType{}, "red"),
		`{"a":[1.50,null]}`:                plainParquet(format.ByteArray, &format.JsonType{}, "{\"a\": [1.50,\n null]}"),
		`"/wA="`:                           plainParquet(format.ByteArray, nil, "\xff\x00"),

		`"30313233-3435-3637-3839-616263646566"`: plainParquet(fixed, &format.UUIDType{}, "0123456789abcdef"),
	} {
		readAsFile("", p.file(), rowfile.Options{}).wantRows(t, want, `1 {"v":`+want+"}")
	}
	read := func(p rawParquet) outcome { return readAsFile("", p.file(), rowfile.Options{}) }
	read(plainParquet(format.Double, nil, le(math.NaN()))).wantWarnings(t, `column "v" has "NaN" in row 1`)
	read(plainParquet(format.ByteArray, nil, "a")).wantWarnings(t, "base64")
	read(plainParquet(format.ByteArray, &format.StringType{}, "\xff")).wantRows(t, "text", `1 column "v": the text is not valid UTF-8`)
	if got := read(plainParquet(format.ByteArray, &format.JsonType{}, `1,"_key":"x"`)); len(got.rows) != 1 || !strings.Contains(got.rows[0], "not valid JSON") {
		t.Errorf("broken JSON: %+v", got)
	}
}

type orderLine struct {
	Item  string   `parquet:"item,dict"`
	Count *int32   `parquet:"count"`
	Tags  []string `parquet:"tags,list"`
}

type order struct {
	ID     int64            `parquet:"id,delta"`
	Small  int32            `parquet:"small,delta"`
	Name   string           `parquet:"name,delta"`
	Price  float64          `parquet:"price,split"`
	Paid   bool             `parquet:"paid"`
	Lines  []orderLine      `parquet:"lines,list"`
	Bare   []int32          `parquet:"bare"`
	Counts map[int32]string `parquet:"counts"`
	First  *orderLine       `parquet:"first"`
}

// sampleOrders returns n rows to write, and the numbered JSON documents that reading them must produce.
func sampleOrders(n int) (rows []order, documents []string) {
	two := int32(2)
	for i := range n {
		row := order{ID: int64(i * i), Small: math.MinInt32 * int32(i%2), Name: fmt.Sprint("name", i), Price: 0.5, Paid: i%3 == 0}
		nested := `"lines":[],"bare":[],"counts":{},"first":null`
		if i%2 == 1 {
			row.Lines, row.Bare = []orderLine{{"a", &two, []string{"x", "y"}}, {Item: "b"}}, []int32{1, 2}
			row.Counts, row.First = map[int32]string{7: "z"}, &orderLine{Item: "c"}
			nested = `"lines":[{"item":"a","count":2,"tags":["x","y"]},{"item":"b","count":null,"tags":[]}],"bare":[1,2],"counts":{"7":"z"},` +
				`"first":{"item":"c","count":null,"tags":[]}`
		}
		rows = append(rows, row)
		documents = append(documents, fmt.Sprintf(`%d {"id":%d,"small":%d,"name":%q,"price":0.5,"paid":%t,%s}`, i+1, row.ID, row.Small, row.Name, row.Paid, nested))
	}
	return rows, documents
}

func TestParquetNestingPagesAndCompressions(t *testing.T) {
	t.Parallel()
	rows, want := sampleOrders(150)
	for i, codec := range []compress.Codec{&parquet.Uncompressed, &parquet.Snappy, &parquet.Gzip, &parquet.Zstd, &parquet.Lz4Raw, &parquet.Brotli} {
		file := parquetOf(t, rows, parquet.Compression(codec), parquet.DataPageVersion(1+i%2), parquet.PageBufferSize(256), parquet.MaxRowsPerRowGroup(140))
		readAsStream(t, file, rowfile.Options{}).wantRows(t, codec.String(), want...)
	}
	hadoop := plainParquet(format.Int32, nil, "\x07\x00\x00\x00")
	hadoop.codec, hadoop.page = format.Lz4, "\x00\x00\x00\x04\x00\x00\x00\x05\x40"+hadoop.page
	readAsFile("", hadoop.file(), rowfile.Options{Key: "v"}).wantRows(t, "Hadoop", `1 {"_key":"7","v":7}`)
	hadoop.element.Name = "_id"
	readAsFile("", hadoop.file(), rowfile.Options{}).wantRows(t, "_id", `1 {"_key":"7"}`)
	readAsFile("", hadoop.file(), rowfile.Options{Decimal: ","}).wantError(t, "option", "--decimal does not apply to parquet")
}

// Corrupt files fail with a specific error. The file reader of parquet-go would allocate gigabytes for several of them.
func TestDamagedParquetNamesTheCause(t *testing.T) {
	t.Parallel()
	changed := func(change func(*rawParquet)) string {
		p := plainParquet(format.Int32, nil, "\x07\x00\x00\x00")
		change(&p)
		return p.file()
	}
	encoded := func(encoding format.Encoding, page string) string {
		return changed(func(p *rawParquet) {
			p.header.DataPageHeader.V.Encoding, p.page, p.header.UncompressedPageSize = encoding, page, int32(len(page))
		})
	}
	valid, huge := changed(func(*rawParquet) {}), string(binary.AppendUvarint(nil, math.MaxInt32))
	for name, c := range map[string]struct{ file, want string }{
		"cut off":        {valid[:len(valid)-1], "its end is missing"},
		"encrypted":      {"PARE\x00\x00\x00\x00\x00PARE", "encrypted"},
		"footer size":    {valid[:len(valid)-8] + "\xff\xff\xff\x7fPAR1", "more than it has"},
		"footer list":    {withFooter("", "\x15\x02\x19\xfc"+huge), "2147483647 elements"},
		"footer text":    {withFooter("", "\x15\x02\x19\x1c\x48"+huge), "unexpected EOF"},
		"footer depth":   {withFooter("", "\x15\x02\xfc"+strings.Repeat("\x1c", 10_000)), "nested too deeply"},
		"many rows":      {changed(func(p *rawParquet) { p.rows = math.MaxInt64 }), "fewer rows than it declares"},
		"few rows":       {changed(func(p *rawParquet) { p.rows = 0 }), "more rows than it declares"},
		"many values":    {changed(func(p *rawParquet) { p.header.DataPageHeader.V.NumValues = math.MaxInt32 }), "fewer values than it declares"},
		"page size":      {changed(func(p *rawParquet) { p.codec, p.header.UncompressedPageSize = format.Snappy, math.MaxInt32 }), "512 MiB of memory"},
		"checksum":       {changed(func(p *rawParquet) { p.header.CRC = 1 }), "checksum"},
		"Snappy size":    {changed(func(p *rawParquet) { p.codec, p.page = format.Snappy, huge }), "size that it declares"},
		"gzip size":      {changed(func(p *rawParquet) { p.codec, p.page = format.Gzip, gzipped(peopleCSV) }), "size that it declares"},
		"zstd size":      {changed(func(p *rawParquet) { p.codec, p.page = format.Zstd, zstdPacked(peopleCSV) }), "can't be decompressed"},
		"broken LZ4":     {changed(func(p *rawParquet) { p.codec, p.page = format.Lz4Raw, "\xff\xff" }), "can't be decompressed"},
		"LZO":            {changed(func(p *rawParquet) { p.codec = format.LZO }), "compression LZO"},
		"long run":       {encoded(format.RLEDictionary, "\x01"+string(binary.AppendUvarint(nil, math.MaxInt32<<1))+"\x00"), "512 MiB of memory"},
		"no dictionary":  {encoded(format.RLEDictionary, "\x01\x02\x01"), "not in the dictionary"},
		"many deltas":    {encoded(format.DeltaBinaryPacked, "\x80\x01\x04"+huge+"\x00"), "fewer values"},
		"wrong type":     {plainParquet(format.Int32, &format.UUIDType{}, "1234").file(), "contradicts"},
		"huge scale":     {plainParquet(format.Int32, &format.DecimalType{Scale: math.MaxInt32}, "1234").file(), "contradicts"},
		"type not known": {plainParquet(format.ByteArray, &format.VariantType{}, "1").file(), "VARIANT"},
	} {
		readAsFile("", c.file, rowfile.Options{}).wantError(t, name, c.want)
	}
}

// Any input yields rows or an error. XLSX and Parquet yield the same rows from a file as from a stream.
func FuzzBinaryFormats(f *testing.F) {
	rows, _ := sampleOrders(4)
	for _, seed := range []string{
		gzipped(peopleCSV), zstdPacked(peopleCSV), zipped("p.csv", peopleCSV), parquetOf(f, rows), parquetOf(f, rows, parquet.DataPageVersion(1), parquet.Compression(&parquet.Snappy)),
		plainParquet(format.Int32, &format.DateType{}, "1234").file(),
		workbook{sheets: []string{sheetXML(rowXML("a", "b") + rowXML("#1", "x"))}}.file(),
	} {
		f.Add(seed, "")
	}
	// The zip checksums would reject every mutation of a workbook, so the XML of a sheet is a separate fuzz argument.
	f.Add("[h]:mm;@", sheetXML(rowXML("a", "b")+`<row r="5"><c r="A5" s="1"><v>1.5</v></c><c t="s"><f>A1</f><v>0</v></c></row>`, "A1:B1"))
	f.Fuzz(func(t *testing.T, content, sheet string) {
		if sheet != "" {
			content = workbook{sheets: []string{sheet}, formats: []string{content}, strings: "<si><t>x</t></si>"}.file()
		}
		o := rowfile.Options{MaxExpanded: 4 << 20}
		got := readAsFile("", content, o)
		if format := got.detected.Format; got.err != nil || format != rowfile.XLSX && format != rowfile.Parquet {
			return
		}
		for _, row := range got.rows {
			if _, document, _ := strings.Cut(row, " "); document[0] == '{' && !(json.Valid([]byte(document)) && utf8.ValidString(document)) {
				t.Errorf("not JSON: %s", row)
			}
		}
		if stream := readAsStream(t, content, o); !slices.Equal(stream.rows, got.rows) {
			t.Errorf("the stream gives %q and %v, the file %q", stream.rows, stream.err, got.rows)
		}
	})
}

func TestRowGroupsCountTheRows(t *testing.T) {
	t.Parallel()
	p := plainParquet(format.Int32, nil, "\x07\x00\x00\x00")
	p.footerExcess = -1
	got := readAsFile("", p.file(), rowfile.Options{})
	got.wantRows(t, "fewer in the footer", `1 {"v":7}`)
	got.wantWarnings(t, "declares 0 rows")
	p.footerExcess = 1
	readAsFile("", p.file(), rowfile.Options{}).wantError(t, "a missing row group", "its row groups have 1")
}
