package rowfile

import (
	"bytes"
	"errors"
	"strings"
)

// nonTableError returns an error that names the format if the first bytes of an input show one that holds no rows, such as PDF
// or HTML. Otherwise it returns nil.
func nonTableError(head []byte) error {
	for _, k := range nonTableFormats {
		if bytes.HasPrefix(head, []byte(k.magic)) {
			return errors.New("the input is " + k.what)
		}
	}
	text := strings.ToLower(strings.TrimLeft(string(head[:min(len(head), 256)]), " \t\r\n"))
	switch {
	case strings.HasPrefix(text, "<!doctype html"), strings.HasPrefix(text, "<html"):
		return errors.New("the input is a web page (HTML), not a file of rows: save the data itself as CSV or JSON")
	case strings.HasPrefix(text, "<?xml"):
		return errors.New("the input is XML, not a file of rows: save the data as CSV or JSON")
	}
	return nil
}

// nonTableFormats lists the first bytes of formats that users mistake for tables.
var nonTableFormats = []struct{ magic, what string }{
	{"%PDF-", "a PDF document: save the table that it shows as CSV"},
	{"\x89PNG", "a picture (PNG), not a file of rows"},
	{"\xff\xd8\xff", "a picture (JPEG), not a file of rows"},
	{"GIF8", "a picture (GIF), not a file of rows"},
	{"SQLite format 3\x00", "an SQLite database: export its table as CSV"},
}
