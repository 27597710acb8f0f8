package pipeline

import (
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/streamname"
)

// The meaning of a program can depend on how and where it was first deployed. The deployment records that as annotations after the text,
// so that the text alone decides for all later readers, and the lines of errors stay the same.
const addedSeparator = "\n; -- added by the deployment\n"

// Additions is what a deployment records after a program.
type Additions struct {
	ReferenceRules bool     // see Program.ReferenceRules
	Separate       []string // the streams that the program means by their prefixed names
	Local          []string // the streams that are local although the program leaves that open
	Settings
}

// Settings has the arguments of the annotations that an edition gives to a program without them. An empty one is not added.
type Settings struct{ Language, Idle, OnLate string }

func (s *Settings) byAnnotation() map[string]*string {
	return map[string]*string{"language": &s.Language, "idle": &s.Idle, "onLate": &s.OnLate}
}

// Written returns a stored program without what deployments have added.
func Written(text string) string {
	written, _ := cutAdded(text)
	return written
}

// cutAdded separates the added lines from a program. If other lines follow them, the user has edited the text, and it has none.
func cutAdded(text string) (written, added string) {
	at := strings.LastIndex(text, addedSeparator)
	if at < 0 || !addedLines.MatchString(text[at+len(addedSeparator):]) {
		return text, ""
	}
	return text[:at], text[at+len(addedSeparator):]
}

const addedLine = `@App:(rules|separate|local|language|idle|onLate)\('([^']*)'\)\s*`

var addedLines, oneAddedLine = regexp.MustCompile(`^(` + addedLine + `)*$`), regexp.MustCompile(addedLine)

// AddTo returns a program with the additions in place of its earlier ones.
func (a Additions) AddTo(text string) string {
	var lines []string
	if a.ReferenceRules {
		lines = append(lines, "@App:rules('reference')\n")
	}
	for _, name := range a.Separate {
		lines = append(lines, "@App:separate('"+name+"')\n")
	}
	for _, name := range a.Local {
		lines = append(lines, "@App:local('"+name+"')\n")
	}
	for annotation, argument := range a.byAnnotation() {
		if *argument != "" {
			lines = append(lines, "@App:"+annotation+"('"+*argument+"')\n")
		}
	}
	if text = Written(text); len(lines) == 0 {
		return text
	}
	slices.Sort(lines)
	return text + addedSeparator + strings.Join(slices.Compact(lines), "")
}

// ReadAdditions returns what deployments have added to a program.
func ReadAdditions(text string) Additions {
	_, added := cutAdded(text)
	c := read(added, 1, "")
	a := Additions{ReferenceRules: c.ReferenceRules, Separate: c.separate, Local: c.local}
	for _, line := range oneAddedLine.FindAllStringSubmatch(added, -1) {
		if argument := a.byAnnotation()[line[1]]; argument != nil {
			*argument = line[2]
		}
	}
	return a
}

// Outline is what a deployment needs to know of a program to choose its Additions. The program may be invalid without them.
type Outline struct {
	Parsed         bool // it has no syntax error; otherwise the other fields are empty
	Name           string
	ReferenceRules bool
	NamedLanguage  int       // 0 if it names none
	OpenLanguage   bool      // it has language 1 only because nothing in it says otherwise
	Ported         bool      // it names no language, and has @App:qlVersion('2') or is a classic program that needs the reference rules
	Streams        []*Stream // the streams and tables that it uses in the fabric
}

// ReadOutline reads a program as far as it is valid.
func ReadOutline(text string) Outline {
	if len(text) > MaxTextBytes {
		return Outline{}
	}
	c := read(text, 1, "")
	if !c.parsed {
		return Outline{}
	}
	if placement := c.inferPlacement(); placement != "" {
		c = read(text, 1, placement)
	}
	streams := slices.DeleteFunc(c.Streams, func(s *Stream) bool { return !s.Table && (!s.Input && !s.Output || s.Sink.Kind != "") })
	ported := c.qlVersion == "2" || c.classic && (c.deployErr != nil || c.usesReferenceForms)
	o := Outline{Parsed: true, Name: c.Name, ReferenceRules: c.ReferenceRules, Ported: ported && !c.explicitLanguage, Streams: streams}
	if c.explicitLanguage {
		o.NamedLanguage = c.Language
	}
	o.OpenLanguage = c.Language == 1 && !c.explicitLanguage
	return o
}

// CanBeSeparate reports whether @App:separate can apply to a stream.
func (s *Stream) CanBeSeparate() bool {
	return !s.Table && s.ChangesOf == "" && s.Sink.Kind == "" && s.Connector == nil && s.Topic == nil && !strings.ContainsAny(s.Target, `.'`)
}

// applySeparate renames the streams that @App:separate names.
func (c *checker) applySeparate() {
	for _, s := range c.Streams {
		if name := streamname.Prefixed(s.Target, s.Local); (s.Input || s.Output) && s.CanBeSeparate() && slices.Contains(c.separate, name) {
			s.Target = name
		}
	}
}

// applyLocal makes the streams local that @App:local names.
func (c *checker) applyLocal() {
	for _, name := range c.local {
		found := false
		for _, s := range c.Streams {
			if s.Target == name && s.CanBeSeparate() {
				s.Local, found = !s.Global, true
			}
		}
		if !found {
			c.fail(max(strings.LastIndex(c.src, "@App:local"), 0), "the program declares no stream "+name, "remove @App:local('"+name+"')")
		}
	}
}
