package rowfile

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// maxZipDirectory bounds the list of an archive's files, which is kept in memory.
const maxZipDirectory = 16 << 20

// archive is a zip file from which rows are imported. It either wraps a data file, such as a CSV, or is an Excel workbook (.xlsx),
// whose files are called parts.
type archive struct {
	files         []*zip.File
	byName        map[string]*zip.File // keyed in lower case, because part names ignore case
	description   string               // names the archive in error messages
	options       *Options
	opened        map[*zip.File]bool // the parts of a workbook that were read
	expandedBytes int64              // the total uncompressed size of those parts
}

// zipInput wraps read errors in inputError, and limits the bytes that are read for the central directory.
type zipInput struct {
	at        io.ReaderAt
	remaining int64
}

func (z *zipInput) ReadAt(p []byte, offset int64) (int, error) {
	if z.remaining -= int64(len(p)); z.remaining < 0 {
		return 0, inputError{errors.New("the zip archive has too many files; pack the data file alone")}
	}
	n, err := z.at.ReadAt(p, offset)
	if err != nil && err != io.EOF {
		err = inputError{err}
	}
	return n, err
}

// openZip reads a workbook, or the data file of an archive.
func (r *Reader) openZip(in Input, o Options) error {
	in, err := r.randomAccess(in, o)
	if err != nil {
		return err
	}
	input := &zipInput{at: in.At, remaining: maxZipDirectory}
	directory, err := zip.NewReader(input, in.Size)
	if errors.Is(err, zip.ErrFormat) {
		return errors.New("the zip archive or workbook is cut off or damaged: the list of files at its end can't be read; copy or download it again")
	} else if err != nil && !errors.Is(err, zip.ErrInsecurePath) { // no name is used as a path here
		return decodingError("the zip archive or workbook", err)
	}
	input.remaining = math.MaxInt64
	a := &archive{files: directory.File, byName: map[string]*zip.File{}, description: "the zip archive", options: &o}
	for _, f := range a.files {
		f.Name = strings.ToValidUTF8(strings.ReplaceAll(f.Name, `\`, "/"), "\ufffd")
		a.byName[strings.ToLower(f.Name)] = f
	}
	switch has := func(name string) bool { return a.byName[name] != nil }; {
	case has("xl/workbook.bin"):
		return errors.New("the input is a binary Excel workbook (.xlsb): save it as .xlsx or as CSV")
	case has("_rels/.rels"):
		a.description, a.opened = "the workbook", map[*zip.File]bool{}
		return r.openWorkbook(a.openPart, in.TempDir, o)
	case has("mimetype") && has("content.xml"):
		return errors.New("the input is an OpenDocument file (.ods): save it as .xlsx or as CSV")
	case has("index/document.iwa"):
		return errors.New("the input is a document of Apple Numbers: export it as .xlsx or as CSV")
	}
	return r.openMember(a, in.TempDir, o)
}

// openMember reads the file of the archive that Options.Member names, or else its only data file.
func (r *Reader) openMember(a *archive, tempDir string, o Options) error {
	f, others, err := a.choose(o.Member)
	if err != nil {
		return err
	}
	if o.Member == "" && len(others) > 0 {
		r.warnf("the file %q of the archive is read; it also has %s, and --member chooses one", f.Name, quotedList(others))
	}
	content := Input{Name: f.Name, TempDir: tempDir, reopen: func() (io.Reader, error) { return a.open(f) }}
	if content.Stream, err = a.open(f); err != nil {
		return err
	}
	o.Member = ""
	return r.openContent("zip", content, o)
}

// choose finds the file with the given name or, without a name, the only data
// file.
func (a *archive) choose(member string) (chosen *zip.File, others []string, err error) {
	files := slices.DeleteFunc(slices.Clone(a.files), func(f *zip.File) bool { return f.Name != member && isArchiveClutter(f.Name) })
	tests := []func(name string) bool{func(string) bool { return true }, isDataName, func(name string) bool { return !isDescriptionName(name) }}
	if member != "" {
		tests = []func(string) bool{
			func(name string) bool { return name == member },
			func(name string) bool {
				return strings.EqualFold(name, member) || strings.EqualFold(path.Base(name), member)
			},
		}
	}
	// The first test that matches exactly one file decides.
	for _, test := range tests {
		if matches := slices.DeleteFunc(slices.Clone(files), func(f *zip.File) bool { return !test(f.Name) }); len(matches) == 1 && chosen == nil {
			chosen = matches[0]
		}
	}
	for _, f := range files {
		if f != chosen {
			others = append(others, f.Name)
		}
	}
	switch {
	case len(files) == 0:
		err = errors.New("the zip archive has no data file")
	case chosen == nil && member != "":
		err = fmt.Errorf("--member %q does not name one file of the zip archive; it has %s", member, quotedList(others))
	case chosen == nil:
		err = fmt.Errorf("the zip archive has %d files: %s; choose one with --member", len(files), quotedList(others))
	}
	return chosen, others, err
}

// isArchiveClutter recognizes folders, and the files that operating systems and
// tools add automatically.
func isArchiveClutter(name string) bool {
	name = strings.ToLower(name)
	base := path.Base(name)
	return strings.HasSuffix(name, "/") || strings.Contains("/"+name, "/__macosx/") || strings.HasPrefix(base, ".") ||
		strings.HasPrefix(base, "~$") || slices.Contains([]string{"thumbs.db", "desktop.ini", "_success"}, base)
}

// isDataName distinguishes data files from the descriptions that come with them.
func isDataName(name string) bool {
	base := strings.ToLower(path.Base(name))
	if path.Ext(base) == ".txt" {
		return !isDescriptionName(name)
	}
	return slices.Contains([]string{".csv", ".tsv", ".tab", ".json", ".jsonl", ".ndjson", ".geojson", ".xlsx", ".xlsm", ".parquet", ".gz", ".zst", ".zip"}, path.Ext(base))
}

func isDescriptionName(name string) bool {
	base := strings.ToLower(path.Base(name))
	return slices.ContainsFunc([]string{"readme", "license", "licence"}, func(word string) bool { return strings.HasPrefix(base, word) })
}

func (a *archive) open(f *zip.File) (io.Reader, error) {
	if f.Flags&1 != 0 {
		return nil, fmt.Errorf("%q in %s is encrypted; unpack it with its password first", f.Name, a.description)
	}
	if err := a.options.checkExpanded(int64(min(f.UncompressedSize64, math.MaxInt64))); err != nil {
		return nil, err
	}
	e := &limitedDecoder{what: fmt.Sprintf("%q in %s", f.Name, a.description), options: a.options}
	var err error
	switch e.decoder, err = f.Open(); { // closing it would only return a buffer to a pool
	case errors.Is(err, zip.ErrAlgorithm):
		return nil, fmt.Errorf("%s is compressed with method %d, and only Deflate can be read; unpack it first", e.what, f.Method)
	case err != nil:
		return nil, decodingError(e.what, err)
	}
	return e, nil
}

// openPart implements xlsx.Parts. All parts count against one limit, since any number of sheets can be searched for data.
func (a *archive) openPart(name string) (io.Reader, error) {
	f := a.byName[strings.ToLower(name)]
	if f == nil {
		return nil, fs.ErrNotExist
	}
	if !a.opened[f] {
		a.opened[f] = true
		a.expandedBytes += int64(min(f.UncompressedSize64, uint64(math.MaxInt64-a.expandedBytes)))
	}
	if err := a.options.checkExpanded(a.expandedBytes); err != nil {
		return nil, err
	}
	return a.open(f)
}

// quotedList formats the first 20 names, in quotes, for a message.
func quotedList(names []string) string {
	const shown = 20
	var quoted []string
	for _, name := range names[:min(len(names), shown)] {
		quoted = append(quoted, fmt.Sprintf("%.200q", name))
	}
	if len(names) > shown {
		quoted = append(quoted, "and "+strconv.Itoa(len(names)-shown)+" more")
	}
	return strings.Join(quoted, ", ")
}
