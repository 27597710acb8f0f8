package rowfile

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Encodings of text.
const (
	UTF8        = "utf-8"
	UTF16       = "utf-16" // the byte order is detected from the text
	UTF16LE     = "utf-16le"
	UTF16BE     = "utf-16be"
	Windows1252 = "windows-1252"
)

// Options configures a Reader. Empty options are detected from the input.
type Options struct {
	Format   string
	Encoding string
	// Key is the field whose value becomes the _key as well.
	Key string

	// Delimiter separates the fields of CSV.
	Delimiter byte
	tsv       bool // the format was given as tsv, so tabs are the delimiter if there are any
	// Decimal is the decimal sign of the numbers in CSV: "." or ",".
	Decimal string
	// DateFormat is how CSV writes dates, as DD.MM.YYYY. They become ISO 8601 text. Without it dates stay as they are.
	DateFormat string
	// Columns names the fields in order, and an empty name leaves a field out. Without columns the header names them.
	Columns []string
	// SkipLines is the number of lines to skip (--skip-lines): those before the header, or before the rows if Columns is set.
	SkipLines *int
	// Null is the text of an unquoted field that means null. If it is nil, no
	// field is null.
	Null *string
	// Escape is the character that makes the next one literal; 0 for none.
	Escape byte
	// Prefix is prepended to the values of a field, as _from and _to need the name of a collection.
	Prefix map[string]string
	// Types has the types of columns by name.
	Types map[string]string
	// AutoTypes gives each column that is not in Types a single type that fits all of its values.
	AutoTypes bool
	// Layout is the member "csv" of the JSON file that describes an exported collection. With it CSV is read exactly as it was written.
	Layout *Layout

	// Review passes the rows to a Review and adds its warnings, such as for misspelled field names. Fields lists the field names that
	// the target collection already has, for comparison.
	Review bool
	Fields []string

	// Sheet is the sheet of a workbook, and Member the file of an archive.
	Sheet, Member string
	// MaxExpanded is how many bytes a compressed input may expand to.
	MaxExpanded int64
	// Budget accounts for the memory and disk space that reading takes. If it is nil, only MaxExpanded applies.
	Budget Budget
}

// OptionNames lists the options that ParseOptions reads. Messages spell them as flags, like --skip-lines.
func OptionNames() []string {
	return []string{"format", "encoding", "key", "delimiter", "decimal", "date-format", "columns", "skip-lines", "null", "escape",
		"from-prefix", "to-prefix", "types", "sheet", "member"}
}

// optionOrQuoted matches options. It also matches quoted texts, so that Respell
// can leave the user's data unchanged.
var optionOrQuoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|--(?:` + strings.Join(OptionNames(), "|") + `)\b`)

// Respell rewrites the options in an error or a warning for a front end that
// has no flags. spell is called with one of OptionNames.
func Respell(message string, spell func(name string) string) string {
	return optionOrQuoted.ReplaceAllStringFunc(message, func(match string) string {
		if name, ok := strings.CutPrefix(match, "--"); ok {
			return spell(name)
		}
		return match
	})
}

// ParseOptions parses the texts of flags or query parameters. get returns the
// text for one of OptionNames, and whether it was given. The lists "columns"
// and "types" are each one CSV record.
func ParseOptions(get func(name string) (string, bool)) (Options, error) {
	var o Options
	for _, name := range OptionNames() {
		if text, given := get(name); given && (text != "" || name == "null") {
			if err := o.set(name, text); err != nil {
				return Options{}, fmt.Errorf("--%s %q: %w", name, text, err)
			}
		}
	}
	if o.Escape != 0 && o.Escape == cmp.Or(o.Delimiter, ',') {
		return Options{}, fmt.Errorf("--escape %q: %w", string(o.Escape), errEscape)
	}
	return o, nil
}

// optionValueError rejects the value of an option. Its text describes the valid values.
type optionValueError string

func (e optionValueError) Error() string { return "want " + string(e) }

const errEscape = optionValueError("one character other than quote and delimiter")

func (o *Options) set(name, text string) (err error) {
	switch name {
	case "format":
		o.Format, err = parseFormat(text)
		o.tsv = strings.EqualFold(text, "tsv")
	case "encoding":
		o.Encoding, err = parseEncoding(text)
	case "key":
		o.Key = text
	case "delimiter":
		o.Delimiter, err = parseDelimiter(text)
	case "decimal":
		if o.Decimal = map[string]string{".": ".", "point": ".", "dot": ".", ",": ",", "comma": ","}[strings.ToLower(text)]; o.Decimal == "" {
			return optionValueError("point or comma")
		}
	case "date-format":
		o.DateFormat = text
		_, err = parseDateFormat(text)
	case "columns":
		o.Columns, err = parseList(text)
	case "skip-lines":
		above, err := strconv.Atoi(text)
		if err != nil || above < 0 {
			return optionValueError("0 or more")
		}
		o.SkipLines = &above
	case "null":
		o.Null = &text
	case "escape":
		if len(text) > 1 || strings.ContainsAny(text, "\"\r\n") {
			return errEscape
		}
		o.Escape = text[0]
	case "from-prefix", "to-prefix":
		if o.Prefix == nil {
			o.Prefix = map[string]string{}
		}
		o.Prefix["_"+strings.TrimSuffix(name, "-prefix")] = text
	case "types":
		return o.setTypes(text)
	case "sheet":
		o.Sheet = text
	case "member":
		o.Member = text
	}
	return err
}

func parseFormat(text string) (string, error) {
	format := strings.ToLower(text)
	format = cmp.Or(map[string]string{"ndjson": JSONL, "geojson": JSON, "tsv": CSV}[format], format)
	if !slices.Contains([]string{CSV, JSONL, JSON, "xlsx", "parquet"}, format) {
		return "", optionValueError("csv, jsonl, json, xlsx or parquet")
	}
	return format, nil
}

func parseEncoding(text string) (string, error) {
	switch strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(text)) {
	case "utf8":
		return UTF8, nil
	case "utf16":
		return UTF16, nil
	case "utf16le":
		return UTF16LE, nil
	case "utf16be":
		return UTF16BE, nil
	case "windows1252", "cp1252", "latin1", "iso88591":
		return Windows1252, nil
	}
	return "", optionValueError("utf-8, utf-16, utf-16le, utf-16be or windows-1252")
}

func parseDelimiter(text string) (byte, error) {
	switch {
	case text == "tab" || text == `\t`:
		return '\t', nil
	case len(text) > 1 || text[0] >= utf8.RuneSelf || strings.ContainsAny(text, "\"\r\n"):
		return 0, optionValueError("one character of ASCII other than a quote, or tab")
	}
	return text[0], nil
}

func parseList(text string) ([]string, error) {
	records, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || len(records) != 1 {
		return nil, optionValueError("one line with commas between the entries, and quotes around an entry that has a comma")
	}
	return records[0], nil
}

func (o *Options) setTypes(text string) error {
	words, err := parseList(text)
	for _, word := range words {
		at := strings.LastIndexByte(word, '=')
		switch {
		case word == "auto":
			o.AutoTypes = true
		case at < 1:
			return optionValueError("auto, or NAME=text, NAME=number, NAME=boolean or NAME=decimal-comma")
		case o.Types == nil:
			o.Types = map[string]string{word[:at]: word[at+1:]}
		default:
			o.Types[word[:at]] = word[at+1:]
		}
	}
	return err
}
