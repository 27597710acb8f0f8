package rowfile_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"

	"github.com/selvedge-db/selvedge/rowfile"
)

func gzipped(text string) string {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.HuffmanOnly)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func zstdPacked(text string) string {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(1<<16))
	return string(w.EncodeAll([]byte(text), nil))
}

// zipped builds a zip archive from alternating names and contents. It does not compress them, so a test can corrupt a file by replacing text.
func zipped(files ...string) string { return zippedWith(zip.FileHeader{}, files...) }

func zippedWith(header zip.FileHeader, files ...string) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	w.RegisterCompressor(9, func(out io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(out), nil })
	for file := range slices.Chunk(files, 2) {
		h := header
		h.Name = file[0]
		out, _ := w.CreateHeader(&h)
		_, _ = io.WriteString(out, file[1])
	}
	_ = w.Close()
	return b.String()
}

// outcome is everything that a Reader returns for one input. Each row is a line number followed by the document or error.
type outcome struct {
	rows     []string
	detected rowfile.Detected
	warnings string
	err      error
}

func readInput(in rowfile.Input, o rowfile.Options) (got outcome) {
	r, err := rowfile.Open(in, o)
	if err != nil {
		return outcome{err: err}
	}
	for {
		row, err := r.Next()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				got.err = err
			}
			got.detected, got.warnings, got.err = r.Detected(), strings.Join(r.Warnings(), "\n"), errors.Join(got.err, r.Close())
			return got
		}
		if row.Err != nil {
			row.Document = []byte(row.Err.Error())
		}
		got.rows = append(got.rows, fmt.Sprintf("%d %s", row.Line, row.Document))
	}
}

func readAsFile(name, content string, o rowfile.Options) outcome {
	return readInput(rowfile.Input{Name: name, At: strings.NewReader(content), Size: int64(len(content))}, o)
}

// readAsStream reads content without random access, and checks that no temporary file is left.
func readAsStream(t *testing.T, content string, o rowfile.Options) outcome {
	t.Helper()
	dir := t.TempDir()
	got := readInput(rowfile.Input{Stream: iotest.HalfReader(strings.NewReader(content)), TempDir: dir}, o)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("temporary files: %v, %v", left, err)
	}
	return got
}

func (got outcome) wantRows(t *testing.T, name string, rows ...string) {
	t.Helper()
	if got.err != nil || !slices.Equal(got.rows, rows) {
		same := 0
		for same < min(len(rows), len(got.rows)) && rows[same] == got.rows[same] {
			same++
		}
		t.Errorf("%s: error %v; after %d right rows\n%s\nwant\n%s", name, got.err, same, got.rows[same:min(same+2, len(got.rows))], rows[same:min(same+2, len(rows))])
	}
}

func (got outcome) wantError(t *testing.T, name, text string) {
	t.Helper()
	if got.err == nil || !strings.Contains(got.err.Error(), text) {
		t.Errorf("%s: error %v after %d rows, want %q", name, got.err, len(got.rows), text)
	}
}

func (got outcome) wantWarnings(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got.warnings, text) {
			t.Errorf("warnings %q, want %q", got.warnings, text)
		}
	}
}

const peopleCSV = "id,name\n1,Ana\n2,Bob\n"

func TestContainersGiveTheRowsOfTheirContent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ content, compression string }{
		"p.csv.gz":      {gzipped(peopleCSV), "gzip"},
		"misnamed.csv":  {gzipped(peopleCSV), "gzip"},
		"joined.csv.GZ": {gzipped(peopleCSV[:11]) + gzipped(peopleCSV[11:]), "gzip"},
		"p.csv.zst":     {zstdPacked(peopleCSV), "zstd"},
		"p.zip":         {zippedWith(zip.FileHeader{Method: zip.Deflate}, "p.csv", peopleCSV), "zip"},
		"mac.zip":       {zipped("d/", "", "d/p.csv", peopleCSV, "__MACOSX/d/._p.csv", "x", "d/.DS_Store", "x", `d\Thumbs.db`, "x"), "zip"},
		"readme.zip":    {zipped("README.txt", "x", "p.csv", peopleCSV, "terms.pdf", "x"), "zip"},
		"twice.zip":     {zipped("p.csv.gz", gzipped(peopleCSV)), "zip+gzip"},
	} {
		for _, got := range []outcome{readAsFile(name, c.content, rowfile.Options{}), readAsStream(t, c.content, rowfile.Options{})} {
			got.wantRows(t, name, `2 {"id":1,"name":"Ana"}`, `3 {"id":2,"name":"Bob"}`)
			if got.detected.Compression != c.compression || got.detected.Format != rowfile.CSV {
				t.Errorf("%s: detected %v", name, got.detected)
			}
		}
	}
	readAsFile("p.jsonl.gz", gzipped("{\"a\":1}\n"), rowfile.Options{}).wantRows(t, "JSON Lines", `1 {"a":1}`)
}

func TestCompressedFileGetsTheTypesOfThePlainOne(t *testing.T) {
	t.Parallel()
	text, o := "zip,note\n"+strings.Repeat("50667,"+strings.Repeat("x", 500)+"\n", 3000)+"01067,y\n", rowfile.Options{AutoTypes: true}
	want := readAsFile("p.csv", text, o)
	if len(want.rows) != 3001 || !strings.HasPrefix(want.rows[0], `2 {"zip":"50667"`) {
		t.Fatalf("the plain file: %d rows, %v", len(want.rows), want.err)
	}
	for _, content := range []string{zstdPacked(text), zipped("p.csv", text)} {
		if got := readAsFile("p", content, o); !slices.Equal(got.rows, want.rows) {
			t.Errorf("%s: %v, %.40q", got.detected.Compression, got.err, got.rows[:min(1, len(got.rows))])
		}
	}
}

func TestMemberOfAnArchive(t *testing.T) {
	t.Parallel()
	two := zipped("2025/a.csv", "id,n\n1,2\n", "2026/b.csv", "id,n\n3,4\n")
	readAsFile("", two, rowfile.Options{}).wantError(t, "two", `2 files: "2025/a.csv", "2026/b.csv"; choose one with --member`)
	readAsFile("", two, rowfile.Options{Member: "c.csv"}).wantError(t, "unknown", `it has "2025/a.csv", "2026/b.csv"`)
	for _, member := range []string{"2026/b.csv", "B.csv"} {
		readAsFile("", two, rowfile.Options{Member: member}).wantRows(t, member, `2 {"id":3,"n":4}`)
	}
	readAsFile("", zipped("README", "x", "p.csv", peopleCSV), rowfile.Options{}).wantWarnings(t, `"p.csv" of the archive is read; it also has "README"`)
	readAsFile("", peopleCSV, rowfile.Options{Member: "a"}).wantError(t, "no archive", "not a zip archive")
	readAsFile("", gzipped(peopleCSV), rowfile.Options{Sheet: "a"}).wantError(t, "no workbook", "not a workbook")
	readAsFile("", peopleCSV, rowfile.Options{Format: rowfile.Parquet}).wantError(t, "no Parquet", "not in that format")
}

func TestDamagedContainersNameTheCause(t *testing.T) {
	t.Parallel()
	packed, archive := gzipped(peopleCSV), zipped("p.csv", peopleCSV)
	for name, c := range map[string]struct{ content, want string }{
		"gzip checksum": {packed[:len(packed)-8] + "\x00\x00\x00\x00" + packed[len(packed)-4:], "invalid checksum"},
		"zip checksum":  {strings.Replace(archive, "Ana", "Eva", 1), "checksum error"},
		"zip cut":       {archive[:len(archive)-30], "cut off"},
		"zip empty":     {zipped("__MACOSX/x", ""), "no data file"},
		"zip encrypted": {zippedWith(zip.FileHeader{Flags: 1}, "p.csv", peopleCSV), "encrypted"},
		"Deflate64":     {zippedWith(zip.FileHeader{Method: 9}, "p.csv", peopleCSV), "method 9"},
		"nested":        {gzipped(gzipped(gzipped(packed))), "packed more than 3 times"},
		"zstd window":   {"\x28\xb5\x2f\xfd\x00\xa8\x01\x00\x00", "128 MiB"},
		"tar":           {gzipped("p.csv" + strings.Repeat("\x00", 252) + "ustar\x0000"), "tar archive"},
		"xz":            {"\xfd7zXZ\x00\x00", "xz"},
		"ods":           {zipped("mimetype", "x", "content.xml", "x"), ".ods"},
		"docx":          {zipped("_rels/.rels", `<Relationship Type="x/officeDocument" Target="word/document.xml"/>`, "word/document.xml", "<document/>"), "not a workbook"},
		"xlsb":          {zipped("_rels/.rels", "x", "xl/workbook.bin", "x"), ".xlsb"},
		"password":      {"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "password"},
	} {
		got := readAsFile("", c.content, rowfile.Options{})
		if got.wantError(t, name, c.want); len(got.rows) > 0 {
			t.Errorf("%s: a damaged file gave rows: %q", name, got.rows)
		}
		readAsStream(t, c.content, rowfile.Options{}).wantError(t, name+" as a stream", c.want)
	}
}

// A truncated compressed stream always ends with an error, and never yields a partial row.
func TestCutOffStreams(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"id,n\n" + strings.Repeat("1234,5678\n", 200), strings.Repeat(`{"id":1234,"n":5678}`+"\n", 200)} {
		o := rowfile.Options{Format: rowfile.CSV}
		if text[0] == '{' {
			o.Format = rowfile.JSONL
		}
		for _, packed := range []string{gzipped(text), zstdPacked(text)} {
			for _, cut := range []int{4, 12, len(packed) / 2, len(packed) - 20, len(packed) - 5, len(packed) - 1} {
				got := readInput(rowfile.Input{Stream: strings.NewReader(packed[:cut])}, o)
				got.wantError(t, fmt.Sprintf("%s, %d of %d bytes", o.Format, cut, len(packed)), "cut off")
				if i := slices.IndexFunc(got.rows, func(row string) bool { return !strings.HasSuffix(row, `{"id":1234,"n":5678}`) }); i >= 0 {
					t.Errorf("cut at %d gave %s", cut, got.rows[i])
				}
			}
		}
	}
}

// An I/O error of the input is returned as such, and not reported as a corrupt file.
func TestReadErrorIsNotReportedAsCorruption(t *testing.T) {
	t.Parallel()
	failure, long := errors.New("connection reset"), strings.Repeat(peopleCSV, 200)
	for _, content := range []string{gzipped(long), zipped("p.csv", long)} {
		stream := io.MultiReader(strings.NewReader(content[:600]), iotest.ErrReader(failure))
		if got := readInput(rowfile.Input{Stream: stream, TempDir: t.TempDir()}, rowfile.Options{}); !errors.Is(got.err, failure) {
			t.Errorf("%v", got.err)
		}
	}
}

func TestExpansionLimit(t *testing.T) {
	t.Parallel()
	text, long := "a,b\n"+strings.Repeat("1,2\n", 5000), strings.Repeat("x", 1000)
	for name, content := range map[string]string{
		"gzip": gzipped(text), "zstd": zstdPacked(text), "zip": zippedWith(zip.FileHeader{Method: zip.Deflate}, "p.csv", text),
		"shared string": workbook{strings: "<si><t>" + long + "</t></si>", sheets: []string{sheetXML(rowXML("a") + strings.Repeat(`<row><c t="s"><v>0</v></c></row>`, 30))}}.file(),
		"dictionary": parquetOf(t, slices.Repeat([]struct {
			A string `parquet:"a,dict"`
		}{{long}}, 30)),
	} {
		var limit *rowfile.ExpansionError
		for _, got := range []outcome{readAsFile("", content, rowfile.Options{MaxExpanded: 20_000}), readAsStream(t, content, rowfile.Options{MaxExpanded: 20_000})} {
			if !errors.As(got.err, &limit) || limit.Limit != 20_000 {
				t.Errorf("%s: %v", name, got.err)
			}
		}
		if got := readAsFile("", content, rowfile.Options{MaxExpanded: 40_000}); got.err != nil {
			t.Errorf("%s within the limit: %v", name, got.err)
		}
	}
}
