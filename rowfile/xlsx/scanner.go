package xlsx

import (
	"bufio"
	"encoding/xml"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

const (
	// maxTextBytes bounds a token of XML and the text of a cell. A cell of Excel has at most 32,767 characters.
	maxTextBytes = 1 << 20
	maxDepth     = 64
)

// scanner reads the XML of a part, which is one file in the workbook's zip archive. It adds the limits that encoding/xml lacks.
type scanner struct {
	part    string
	decoder *xml.Decoder
	in      io.Reader
	inErr   error // the error of in, which is more informative than the decoder's
	pending int   // bytes read for the current token
	depth   int
	hasRoot bool
}

func (w *Workbook) newScanner(part string) (*scanner, error) {
	in, err := w.open(part)
	if err != nil {
		return nil, err
	}
	s := &scanner{part: part, in: in}
	s.decoder = xml.NewDecoder(bufio.NewReaderSize(s, 32<<10))
	return s, nil
}

func (s *scanner) Read(p []byte) (n int, err error) {
	if s.pending > maxTextBytes {
		err = corruptionf("its part %q has a text or a tag of more than %d bytes", s.part, maxTextBytes)
	} else {
		n, err = s.in.Read(p)
	}
	if s.pending += n; err != io.EOF {
		s.inErr = err
	}
	return n, err
}

// token returns the next token. It returns io.EOF only after a complete
// document.
func (s *scanner) token() (xml.Token, error) {
	s.pending = 0
	token, err := s.decoder.Token()
	switch {
	case err != nil && s.inErr != nil:
		return nil, s.inErr
	case err == io.EOF && s.hasRoot:
		return nil, io.EOF
	case err != nil:
		return nil, corruptionf("its part %q is not XML: %v", s.part, err)
	}
	switch token.(type) {
	case xml.StartElement:
		if s.depth, s.hasRoot = s.depth+1, true; s.depth > maxDepth {
			return nil, corruptionf("its part %q is nested too deeply", s.part)
		}
	case xml.EndElement:
		s.depth--
	}
	return token, nil
}

func (s *scanner) nextElement() (xml.StartElement, error) {
	for {
		token, err := s.token()
		if e, ok := token.(xml.StartElement); ok || err != nil {
			return e, err
		}
	}
}

// eachChild calls visit for the children of the element that has just begun, and skips what visit leaves unread of them.
func (s *scanner) eachChild(visit func(xml.StartElement) error) error {
	for depth := s.depth; s.depth >= depth; {
		token, err := s.token()
		if e, ok := token.(xml.StartElement); ok && s.depth == depth+1 {
			err = visit(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// appendText reads the characters of the element that has just begun.
func (s *scanner) appendText(dst []byte) ([]byte, error) {
	for depth := s.depth; s.depth >= depth; {
		token, err := s.token()
		if err != nil {
			return nil, err
		}
		if text, ok := token.(xml.CharData); ok {
			if dst = append(dst, text...); len(dst) > maxTextBytes {
				return nil, corruptionf("a cell has more than %d bytes", maxTextBytes)
			}
		}
	}
	return dst, nil
}

// appendRichText reads a string that may consist of formatted runs. It leaves out the phonetic guides.
func (s *scanner) appendRichText(dst []byte) ([]byte, error) {
	err := s.eachChild(func(e xml.StartElement) (err error) {
		switch e.Name.Local {
		case "t":
			dst, err = s.appendText(dst)
		case "r":
			dst, err = s.appendRichText(dst)
		}
		return err
	})
	return dst, err
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name && a.Name.Space != "xmlns" {
			return a.Value
		}
	}
	return ""
}

var escapePattern = regexp.MustCompile(`(?:_x[0-9A-Fa-f]{4}_)+`)

// unescape restores the characters that XML can't hold, which a workbook writes as _x000D_.
func unescape(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	return escapePattern.ReplaceAllStringFunc(text, func(run string) string {
		var units []uint16
		for ; run != ""; run = run[len("_x0000_"):] {
			unit, _ := strconv.ParseUint(run[2:6], 16, 16)
			units = append(units, uint16(unit))
		}
		return string(utf16.Decode(units))
	})
}
