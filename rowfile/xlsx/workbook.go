// Package xlsx streams the cells of a workbook in the format Office Open XML, with their types. A workbook is a zip archive, whose files
// the format calls parts.
//
// # Guarantees
//
// Memory does not grow with the workbook: a sheet is read row by row, and shared strings that exceed a limit go to a
// temporary file. Damaged XML is an error, never an early end. Formulas are not computed; a cell gives the result that
// the workbook has stored.
package xlsx

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
)

// maxListBytes bounds the parts that list sheets, since their content is kept in memory.
const maxListBytes = 16 << 20

// Parts opens a file of the workbook's archive. The error for a missing one is fs.ErrNotExist.
type Parts func(name string) (io.Reader, error)

// Sheet is a worksheet. Chart sheets are excluded.
type Sheet struct {
	Name   string
	Hidden bool
	part   string
}

// Workbook is an open workbook.
type Workbook struct {
	Sheets []Sheet

	parts              Parts
	strings            sharedStrings
	styles             []numberFormat // by the style of a cell
	date1904           bool           // dates count days from 1904, not from 1900
	needsRecalculation bool           // the file asks for a recalculation on load, so stored results of formulas may be wrong
}

type relationship struct{ kind, part string }

// TempStorage is the place for temporary files.
type TempStorage struct {
	Dir     string
	Reserve func(bytes int) error // called before each write
}

// Open reads the list of sheets, the styles and the shared strings.
func Open(parts Parts, temp TempStorage) (*Workbook, error) {
	w := &Workbook{parts: parts, strings: newSharedStrings(temp, maxStringMemory)}
	if err := w.load(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// Close removes the temporary files.
func (w *Workbook) Close() error { return w.strings.close() }

func (w *Workbook) load() error {
	top, err := w.relationships("")
	if err != nil {
		return err
	}
	main := partOf(top, "officeDocument")
	if err := w.checkMainPart(main); err != nil {
		return err
	}
	related, err := w.relationships(main)
	if err != nil {
		return err
	}
	taken := map[string]bool{}
	err = w.eachElement(main, maxListBytes, func(_ *scanner, e xml.StartElement) error {
		switch e.Name.Local {
		case "workbookPr":
			w.date1904 = w.date1904 || isTrue(attribute(e, "date1904"))
		case "calcPr":
			w.needsRecalculation = isTrue(attribute(e, "fullCalcOnLoad"))
		case "sheet":
			target, ok := related[attribute(e, "id")]
			if !ok && attribute(e, "id") != "" { // modules of macros have no part
				return corruptionf("sheet %q has no content", attribute(e, "name"))
			}
			if target.kind == "worksheet" {
				if taken[strings.ToLower(target.part)] {
					return corruptionf("two sheets have the part %q", target.part)
				}
				taken[strings.ToLower(target.part)] = true
				hidden := strings.HasSuffix(strings.ToLower(attribute(e, "state")), "hidden")
				w.Sheets = append(w.Sheets, Sheet{Name: unescape(attribute(e, "name")), Hidden: hidden, part: target.part})
			}
		}
		return nil
	})
	if part := partOf(related, "styles"); err == nil && part != "" {
		err = w.loadStyles(part)
	}
	if part := partOf(related, "sharedStrings"); err == nil && part != "" {
		err = w.loadStrings(part)
	}
	return err
}

var errNotWorkbook = errors.New("the input is an Office document, but not a workbook: save its table as .xlsx or as CSV")

// checkMainPart recognizes a workbook by its root element, because the format does not fix the names of parts.
func (w *Workbook) checkMainPart(part string) error {
	if part == "" {
		return errNotWorkbook
	}
	s, err := w.newScanner(part)
	if err != nil {
		return err
	}
	root, err := s.nextElement()
	if err == nil && root.Name.Local != "workbook" {
		return errNotWorkbook
	}
	return err
}

// relationships returns the parts that a part refers to, by their ids. The empty name stands for the archive.
func (w *Workbook) relationships(sourcePart string) (map[string]relationship, error) {
	folder, name := path.Split(sourcePart)
	related := map[string]relationship{}
	return related, w.eachElement(folder+"_rels/"+name+".rels", maxListBytes, func(_ *scanner, e xml.StartElement) error {
		if e.Name.Local == "Relationship" {
			part, absolute := strings.CutPrefix(attribute(e, "Target"), "/")
			if !absolute {
				part = path.Join(folder, part)
			}
			if len(part) > 1000 {
				return corruptionf("the name of a part has %d bytes", len(part))
			}
			related[attribute(e, "Id")] = relationship{path.Base(attribute(e, "Type")), part}
		}
		return nil
	})
}

// partOf returns the related part of a kind. Of several it picks the smallest
// name, so that the same file always gives the same rows.
func partOf(related map[string]relationship, kind string) (part string) {
	for _, r := range related {
		if r.kind == kind && (part == "" || r.part < part) {
			part = r.part
		}
	}
	return part
}

func (w *Workbook) open(part string) (io.Reader, error) {
	in, err := w.parts(part)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, corruptionf("its part %q is missing", part)
	}
	return in, err
}

// eachElement calls visit at each start tag of a part that has at most limit bytes.
func (w *Workbook) eachElement(part string, limit int64, visit func(*scanner, xml.StartElement) error) error {
	s, err := w.newScanner(part)
	for err == nil {
		var e xml.StartElement
		if e, err = s.nextElement(); err == io.EOF {
			return nil
		} else if err == nil {
			err = visit(s, e)
		}
		if s.decoder.InputOffset() > limit {
			return fmt.Errorf("the part %q of the workbook has more than %d MiB; copy the data to a new workbook, or save it as CSV", part, limit>>20)
		}
	}
	return err
}

func corruptionf(format string, args ...any) error {
	return fmt.Errorf("the workbook is damaged: %s; open it in a spreadsheet program and save it again", fmt.Sprintf(format, args...))
}

func isTrue(text string) bool { return text == "1" || text == "true" }
