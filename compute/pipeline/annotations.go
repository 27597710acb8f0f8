package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/streamname"
)

// A pipeline is a stream-processing program in an SQL-like language. Annotations configure the whole program, as in @App:name('x'), or the
// next declaration, as in @sink(type = 'log').

// OnLate says what becomes of late events if no stream gets them.
type OnLate string

// The arguments of @App:onLate.
const (
	DropLate  OnLate = "drop"
	FaultLate OnLate = "fault"
)

// annotationCall is a parsed annotation.
type annotationCall struct {
	name
	option   string    // what follows the colon
	settings []setting // those of nested annotations have a prefix, as in map.type
}

// setting is an argument of an annotation. Its name is in lower case, or empty.
type setting struct {
	name
	value string
}

// String quotes the setting for an error.
func (s setting) String() string { return s.text + " = '" + abbreviate(s.value) + "'" }

// read reads @App:name('x'), @sink(type = 'log', @map(type = 'json')) and the like.
func (a *annotationCall) read(p *parser) {
	a.at = p.current.at
	if p.next(); !p.enter(a.at) {
		return
	}
	defer p.leave()
	if a.text = p.name("a word after @").text; p.accept(":") {
		a.option = p.name("a name").text
	}
	if !p.accept("(") {
		return
	}
	for !p.accept(")") && p.err == nil {
		if p.isSymbol("@") {
			var nested annotationCall
			nested.read(p)
			for _, s := range nested.settings {
				s.text = strings.TrimSuffix(strings.ToLower(abbreviate(nested.text))+"."+s.text, ".")
				a.settings = append(a.settings, s)
			}
		} else {
			n := name{at: p.current.at}
			if p.current.kind == tokenWord {
				n.text = strings.ToLower(p.dottedName().text)
				p.expect("=")
			}
			a.settings = append(a.settings, setting{n, p.string()})
		}
		if !p.isSymbol(")") {
			p.expect(",")
		}
	}
}

// ignoredAnnotations are accepted so that programs ported from another service still compile. Each maps to the reason why it has no
// effect.
var ignoredAnnotations = map[string]string{
	"purge":          "windows and patterns free their state",
	"async":          autoTuningReason,
	"app:instances":  "the placement says where a pipeline runs",
	"app:playback":   "windows always use event time",
	"app:statistics": "pipelines always count their events",
}

// annotation reads an annotation and applies it, or keeps it for the declaration that follows.
func (p *parser) annotation(c *checker) {
	var a annotationCall
	a.read(p)
	written := strings.TrimSuffix(a.text+":"+a.option, ":")
	argument := ""
	if len(a.settings) > 0 {
		argument = a.settings[len(a.settings)-1].value
	}
	switch lower := strings.ToLower(written); {
	case p.err != nil:
	case classicForms[lower] != "" || lower == "onerror": // @source, @sink, @store and @OnError configure the next declaration
		a.text = lower
		if c.pendingAnnotations = append(c.pendingAnnotations, a); !p.isSymbol("@") && !p.current.is("DEFINE") && !p.current.is("CREATE") {
			p.unexpected("DEFINE STREAM or DEFINE TABLE after @" + written)
		}
	case ignoredAnnotations[lower] != "":
		c.warnIgnored("@"+written, ignoredAnnotations[lower])
		c.hints = append(c.hints, a)
	default:
		if hint := c.annotate(a.text, a.option, argument); hint != "" {
			p.fail(a.at, "unknown annotation @"+a.text+":"+a.option+"('"+abbreviate(argument)+"')", hint)
		}
	}
}

// annotate applies an annotation. For an invalid one it returns a hint that says what is valid.
func (c *checker) annotate(annotation, option, text string) (hint string) {
	if strings.EqualFold(annotation, "info") || strings.EqualFold(annotation, "name") { // the name of a query
		return ""
	}
	if !strings.EqualFold(annotation, "app") {
		if hint := refusedAnnotations[strings.ToLower(annotation)]; hint != "" {
			return hint
		}
		return knownAnnotations()
	}
	switch strings.ToLower(option) {
	case "name":
		c.Name = text
	case "description":
		c.Description = text
	case "qlversion": // marks a ported program; the version itself is only validated
		c.compatMode, c.qlVersion = true, text
		if text != "1" && text != "2" {
			return "versions of the language are '1' and '2'"
		}
	case "placement": // which location processes which events
		c.explicitPlacement = true
		if c.Placement = Placement(strings.ToLower(text)); !slices.Contains([]Placement{ByOrigin, ByKey, SingleLocation, Everywhere}, c.Placement) {
			return "the placement is 'origin', 'key', 'one' or 'everywhere'"
		}
	case "lateness":
		c.Lateness, hint = parseDuration(text)
	case "language": // the version of Selvedge's own pipeline language
		if text != "1" && text != "2" {
			return "the language is '1' or '2'"
		}
		c.Language, c.explicitLanguage = int(text[0]-'0'), true
	case "idle":
		c.ExplicitIdle = true
		if c.IdleTimeout = NeverIdle; !strings.EqualFold(text, "never") {
			c.IdleTimeout, hint = parseDuration(text)
		}
	case "provisional": // the delay after which a window that waits only for unreachable locations emits early results
		if c.ProvisionalDelay, hint = parseDuration(text); c.ProvisionalDelay == 0 {
			return "write a time such as '10 sec'"
		}
	case "state":
		if c.LocalState = text == "local"; !c.LocalState && text != "replicated" {
			return "the state is 'replicated' or 'local'"
		}
	case "acrossregions":
		if c.AcrossRegions = text == "true"; !c.AcrossRegions {
			return "write @App:acrossRegions('true'), or leave it out"
		}
	case "late": // the stream that receives late events
		if c.LateStream = text; text == "" {
			return "write the name of a stream"
		}
	case "onlate":
		if c.OnLate = OnLate(text); c.OnLate != DropLate && c.OnLate != FaultLate {
			return "write 'fault' or 'drop'"
		}
	default:
		return c.annotateAddition(option, text)
	}
	return hint
}

// annotateAddition applies one of the annotations that a deployment can add.
func (c *checker) annotateAddition(option, text string) (hint string) {
	switch strings.ToLower(option) {
	case "rules":
		if c.ReferenceRules, c.compatMode = true, true; text != "reference" {
			return "write @App:rules('reference'), or leave it out"
		}
		if !c.explicitLanguage {
			c.Language = 2
		}
	case "separate":
		if c.separate = append(c.separate, text); text == streamname.Bare(text) {
			return "write the name of a stream after " + streamname.GlobalPrefix + " or " + streamname.LocalPrefix
		}
	case "local":
		if c.local = append(c.local, text); text == "" || text != streamname.Bare(text) {
			return "write the name of a stream without a prefix"
		}
	default:
		return knownAnnotations()
	}
	c.NeedsWorkers = true
	return ""
}

// parseDuration parses a duration such as "5 sec" into milliseconds. For an invalid one it returns a hint.
func parseDuration(text string) (ms int64, hint string) {
	if tokens, err := scan(text); err == nil && len(tokens) > 1 {
		p := &parser{src: text, tokens: tokens}
		p.next()
		if ms, _ = p.duration(); p.err == nil && p.current.kind == tokenEOF {
			return ms, ""
		}
	}
	return 0, "write a time such as '5 sec'"
}
