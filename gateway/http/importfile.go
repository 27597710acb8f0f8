package http

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/rowfile"
	"github.com/selvedge-db/selvedge/value"
)

// An import request can upload a file, such as CSV, Parquet or a spreadsheet, whose rows become documents. Package rowfile parses it. That
// package names its options like command-line flags (--skip-lines), so this file translates them to query parameters (skipLines), in error
// messages too.

// fileOptions are the parameters that say how a file is read.
type fileOptions struct {
	rowfile.Options
	name         string
	emptyValues  string // keep, null or omit
	anyParameter string // the name of any one file parameter that the request sets
}

// queryParameterName spells an option of package rowfile as a query parameter.
func queryParameterName(option string) string {
	if option == "key" {
		return "primaryKey"
	}
	words := strings.Split(option, "-")
	for i, word := range words[1:] {
		words[i+1] = strings.ToUpper(word[:1]) + word[1:]
	}
	return strings.Join(words, "")
}

// checkOptionSpelling refuses a file option that is spelt like a command-line
// flag, because an ignored dry-run=true would write the rows.
func (s query) checkOptionSpelling() error {
	for pair := range strings.SplitSeq(string(s), "&") {
		name, _, _ := strings.Cut(pair, "=")
		letters := strings.ReplaceAll(strings.ReplaceAll(name, "-", ""), "_", "")
		for _, parameter := range []string{"dryRun", "dateFormat", "skipLines", "onError", "fileName", "emptyValues"} {
			if name != parameter && strings.EqualFold(letters, parameter) {
				return api.Fail(api.BadParameter, "there is no parameter %s: write %s", quote(name), parameter)
			}
		}
	}
	return nil
}

// maxIgnoredParameters bounds the warnings about a query string.
const maxIgnoredParameters = 10

// ignoredParameterWarnings warns of unknown query parameters, and of a repeated "null" parameter. Released programs send them.
func (r *importRun) ignoredParameterWarnings() (warnings []string) {
	consequence := ", so it was ignored"
	if r.q.call.Has(edition.ImportParameters) {
		consequence = ": leave it out"
	}
	known, _ := r.q.operation.Parameters() // the error is ignored because tests parse the parameters of every operation
	for pair := range strings.SplitSeq(string(r.q.query), "&") {
		name, text, _ := strings.Cut(pair, "=")
		if name != "" && !known[name] && text != "undefined" && len(warnings) < maxIgnoredParameters {
			known[name] = true
			warnings = append(warnings, "there is no parameter "+quote(name)+consequence)
		}
	}
	if strings.Count("&"+string(r.q.query), "&null=") > 1 {
		warnings = append(warnings, "null takes one text, so only "+quote(r.q.query.get("null"))+" counts; emptyValues=null makes empty fields null as well")
	}
	return warnings
}

func (s query) fileOptions() (o fileOptions, err error) {
	if err := s.checkOptionSpelling(); err != nil {
		return o, err
	}
	get := func(parameter string) string {
		text := s.get(parameter)
		if text != "" {
			o.anyParameter = parameter
		}
		return text
	}
	o.name, o.emptyValues = get("fileName"), get("emptyValues")
	if !slices.Contains([]string{"", "keep", "null", "omit"}, o.emptyValues) {
		return o, api.Fail(api.BadParameter, "emptyValues=%s: want keep, null or omit", quote(o.emptyValues))
	}
	options, err := rowfile.ParseOptions(func(option string) (string, bool) {
		parameter := queryParameterName(option)
		if parameter == "primaryKey" || parameter == "fromPrefix" || parameter == "toPrefix" { // the service applies these to rows of every format
			return "", false
		}
		text := get(parameter)
		if parameter == "null" && slices.Contains(strings.Split(string(s), "&"), "null=") { // empty fields are null
			o.anyParameter = parameter
			return text, true
		}
		return text, text != ""
	})
	if err != nil {
		return o, api.Fail(api.BadParameter, "%s", rowfile.Respell(err.Error(), queryParameterName))
	}
	o.Options = options
	return o, nil
}

// fileRows are the rows that package rowfile reads from an uploaded file.
type fileRows struct {
	file           *uploadedFile
	reader         *rowfile.Reader
	limits         value.Limits
	emptyValues    string
	prefixedFields []string // the ends of a graph edge (_from, _to) that hold bare keys and get a collection prefix
	primaryKey     string   // the field whose value becomes _key, the document's key
	lostKeyLine    int      // the first line whose _key is replaced by its primaryKey member; 0 if none
}

// openFile receives the whole body first, so that column types are inferred
// from all rows. The caller closes the result.
func (q *request) openFile(o fileOptions) (*fileRows, error) {
	file, err := q.bodyStream().store()
	if err != nil {
		return nil, err
	}
	if err := q.renewDeadline(true); err != nil { // the upload time depends on the client's connection
		file.close()
		return nil, err
	}
	limits := q.server.service.Limits()
	// file accounts for the memory and disk space that parsing takes. Review adds warnings about likely mistakes, such as misspelt fields.
	o.MaxExpanded, o.Budget, o.Review = limits.ImportBytes, file, true
	reader, err := rowfile.Open(rowfile.Input{Name: o.name, At: file, Size: file.size, TempDir: q.server.spools.Path}, o.Options)
	if err != nil {
		file.close()
		return nil, file.replyError(err)
	}
	rows := &fileRows{file: file, reader: reader, limits: value.Limits{Bytes: int(limits.BodyBytes)}, emptyValues: o.emptyValues}
	if err := reader.CheckHeader(); err != nil && q.call.Has(edition.CSVHeader) {
		rows.close()
		return nil, api.Fail(api.BadParameter, "%s", rowfile.Respell(err.Error(), queryParameterName))
	}
	rows.primaryKey = q.query.get("primaryKey")
	for _, end := range []string{"from", "to"} {
		if q.query.get(end+"Prefix") != "" {
			rows.prefixedFields = append(rows.prefixedFields, "_"+end)
		}
	}
	return rows, nil
}

func (s *fileRows) close() {
	_ = s.reader.Close() // all needed data has been read
	s.file.close()
}

func (s *fileRows) next() (importRow, error) {
	if err := s.file.Check(); err != nil { // a few bytes of a workbook can expand to long texts
		return importRow{}, err
	}
	read, err := s.reader.Next()
	switch {
	case err == io.EOF:
		return importRow{}, err
	case err != nil:
		return importRow{}, s.file.replyError(err)
	}
	row := importRow{line: read.Line, size: len(read.Document)}
	if read.Err != nil {
		row.err = api.Fail(api.BadDocument, "")
		row.err.Message = rowfile.Respell(read.Err.Error(), queryParameterName)
	} else if row.document, err = value.Parse(read.Document, s.limits); err != nil {
		row.err = api.AsError(err)
	} else if s.emptyValues == "null" || s.emptyValues == "omit" {
		row.document = withoutEmptyValues(row.document, s.emptyValues == "omit")
	}
	for _, end := range s.prefixedFields {
		if key, _ := row.document.Get(end); key.Kind() == value.KindNumber { // a column of keys such as 1, 2, 3
			row.document = row.document.With(end, value.String(key.Digits()))
		}
	}
	s.reconcileKey(&row)
	return row, nil
}

// reconcileKey handles a row that has a _key although primaryKey names another member. If primaryKey is _id and the reader has turned that
// member into _key, it restores _id. Otherwise it notes the first _key that will be replaced, for a warning.
func (s *fileRows) reconcileKey(row *importRow) {
	if s.primaryKey == "" || s.primaryKey == "_key" {
		return
	}
	own, hasOwn := row.document.Get("_key")
	switch chosen, found := row.document.Get(s.primaryKey); {
	case hasOwn && !found && s.primaryKey == "_id":
		row.document = row.document.With("_id", own)
	case hasOwn && found && s.lostKeyLine == 0 && own.Str() != chosen.Str() && own.Str() != chosen.String():
		s.lostKeyLine = row.line
	}
}

// withoutEmptyValues replaces members that are empty strings with null. With
// omit it drops those members, and null ones too.
func withoutEmptyValues(document value.Value, omit bool) value.Value {
	members := make([]value.Member, 0, document.Len())
	for _, m := range document.Members() {
		if m.Value.Kind() == value.KindString && m.Value.Str() == "" {
			m.Value = value.Null()
		}
		if !omit || !m.Value.IsNull() {
			members = append(members, m)
		}
	}
	return value.Object(members...)
}

func (s *fileRows) summary() sourceSummary {
	warnings := s.reader.Warnings()
	for i := range warnings {
		warnings[i] = rowfile.Respell(warnings[i], queryParameterName)
	}
	if s.lostKeyLine > 0 {
		warnings = append(warnings, fmt.Sprintf("line %d: primaryKey gives the keys, so the _key or _id of these rows is not stored; rename it to keep it", s.lostKeyLine))
	}
	return sourceSummary{detected: s.reader.Detected(), warnings: warnings}
}
