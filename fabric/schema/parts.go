package schema

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// An option is one last-writer-wins register. But two options have parts that users change independently: the promises of a
// collection, and the retention and compaction of a stream. So a change writes the whole option, marked with "parts": true, and also a
// register for each part that it changes:
//
//	"promises/unique(email)"            that promise alone, in the form of the whole option; "" once it is withdrawn
//	"promises/owner"                    Promises.Owner, in decimal digits
//	"stream/retention", "stream/compact"  the whole option as of the last change of that setting
//
// The parts override a marked option. An unmarked option, which an earlier version has written, counts alone.

const (
	partsMark = `,"parts":true}` // the end of a marked option's JSON

	promisePart   = ExtraPromises + "/"
	ownerPart     = promisePart + "owner"
	retentionPart = ExtraStream + "/retention"
	compactPart   = ExtraStream + "/compact"
)

func isMarked(option string) bool { return strings.HasSuffix(option, partsMark) }

func marked(option string) string { return strings.TrimSuffix(option, "}") + partsMark }

// only returns the promises whose names keep accepts, without an owner. The result shares no list or map with p.
func (p *Promises) only(keep func(name string) bool) Promises {
	out := Promises{Numbers: map[string]uint64{}, Named: map[string][]string{}}
	if keep(StrongName) {
		out.Home = p.Home
	}
	out.Unique = slices.DeleteFunc(slices.Clone(p.Unique), func(fields []string) bool { return !keep(NameOf(Unique, fields...)) })
	out.AcrossRegions = p.AcrossRegions && len(out.Unique) > 0
	out.Check = slices.DeleteFunc(slices.Clone(p.Check), func(text string) bool { return !keep(NameOf(Check, text)) })
	out.Reference = slices.DeleteFunc(slices.Clone(p.Reference), func(r Reference) bool { return !keep(NameOf(ReferenceKind, r.Field)) })
	out.Increasing = slices.DeleteFunc(slices.Clone(p.Increasing), func(field string) bool { return !keep(NameOf(Increasing, field)) })
	for name, number := range p.Numbers {
		if keep(name) {
			out.Numbers[name] = number
		}
	}
	for text, fields := range p.Named {
		if keep(NameOf(Check, text)) {
			out.Named[text] = fields
		}
	}
	return out
}

// add appends promises that p lacks. p is a result of only.
func (p *Promises) add(more Promises) {
	if more.Strong() {
		p.Home = more.Home
	}
	p.Unique = append(p.Unique, more.Unique...)
	p.AcrossRegions = p.AcrossRegions || more.AcrossRegions
	p.Check = append(p.Check, more.Check...)
	p.Increasing = append(p.Increasing, more.Increasing...)
	p.Reference = append(p.Reference, more.Reference...)
	slices.SortFunc(p.Reference, func(a, b Reference) int { return strings.Compare(a.Field, b.Field) })
	maps.Copy(p.Numbers, more.Numbers)
	maps.Copy(p.Named, more.Named)
}

// parts returns the text of each promise's register, by the register's name.
func (p *Promises) parts() map[string]string {
	out := map[string]string{}
	for _, name := range p.Names() {
		one := p.only(func(other string) bool { return other == name })
		out[promisePart+name] = one.Text()
	}
	return out
}

// PromisesOf reads the promises from the options in CollectionSpec.Extra.
func PromisesOf(extra map[string]string) Promises {
	whole := readPromises(extra[ExtraPromises])
	if !isMarked(extra[ExtraPromises]) {
		return whole
	}
	listed := whole.parts()
	overrides := func(option string) bool {
		text, stored := extra[option]
		return stored && text != listed[option]
	}
	merged := whole.only(func(name string) bool { return !overrides(promisePart + name) }) // keeps the order that the user chose
	for _, option := range slices.Sorted(maps.Keys(extra)) {
		if strings.HasPrefix(option, promisePart) && option != ownerPart && overrides(option) {
			merged.add(readPromises(extra[option]))
		}
	}
	if merged.Empty() {
		return Promises{}
	}
	merged.Owner = whole.Owner
	if owner, err := strconv.ParseUint(extra[ownerPart], 10, 32); err == nil {
		merged.Owner = clock.Origin(owner)
	}
	return merged
}

// splitPromises returns the options that change the promises in stored to next.
func splitPromises(stored map[string]string, next Promises) map[string]string {
	before := PromisesOf(stored)
	if next.Empty() {
		next.Owner = before.Owner // a concurrent declaration may need it
	}
	out := map[string]string{ExtraPromises: marked(next.encode())}
	was, now := before.parts(), next.parts()
	was[ownerPart] = strconv.FormatUint(uint64(before.Owner), 10)
	now[ownerPart] = strconv.FormatUint(uint64(next.Owner), 10)
	// A stored part is out of date if an unmarked option was written since.
	for _, options := range []map[string]string{was, now, stored} {
		for option, text := range options {
			if strings.HasPrefix(option, promisePart) && (text != now[option] || was[option] != now[option]) {
				out[option] = now[option]
			}
		}
	}
	return out
}

// mergeStream reads the declaration of a stream from its whole option and the parts in extra.
func mergeStream(whole string, extra map[string]string) *StreamSpec {
	s := readStream(whole)
	if !isMarked(whole) {
		return s
	}
	written := *s
	if part := readStream(extra[retentionPart]); part != nil {
		s.Retention, s.CompleteFromMs = part.Retention, max(s.CompleteFromMs, part.CompleteFromMs)
	}
	part := readStream(extra[compactPart])
	if part == nil {
		return s
	}
	s.Compact = part.Compact
	completeFrom := part.CompleteFromMs
	if concurrent := s.Retention != written.Retention || s.Compact != written.Compact; concurrent {
		// A location that had shortened the retention, and did not know of the compaction, has deleted that much more.
		shortened := max(0, part.EffectiveRetention()-s.EffectiveRetention()).Milliseconds()
		completeFrom += shortened
		if s.Compact != 0 {
			s.Compact += shortened
		}
	}
	s.CompleteFromMs = max(s.CompleteFromMs, completeFrom)
	return s
}

// splitStream returns the options that change the settings of the stream c to those in text. It returns none if they stay.
func (c *Collection) splitStream(text string) map[string]string {
	next, out := readStream(text), map[string]string{}
	if next.Retention == c.Stream.Retention && next.Compact == c.Stream.Compact {
		return nil
	}
	if part := readStream(c.Extra[retentionPart]); next.Retention != c.Stream.Retention || part != nil && part.Retention != next.Retention {
		out[retentionPart] = text
	}
	if part := readStream(c.Extra[compactPart]); next.Compact != c.Stream.Compact || part != nil && part.Compact != next.Compact {
		out[compactPart] = text
	}
	out[ExtraStream] = marked(text)
	return out
}

// WithParts adds the registers of the changed parts to a write of c's schema document. c is the zero Collection for a creation.
func (c *Collection) WithParts(write value.Value) value.Value {
	extra, _ := write.Get("extra")
	var options map[string]string
	if text, ok := extra.Get(ExtraPromises); ok {
		options = splitPromises(c.Extra, readPromises(text.Str()))
	} else if text := textAt(extra, ExtraStream); text != "" && c.Stream != nil {
		options = c.splitStream(text)
		write = write.With("extra", extra.Without(ExtraStream))
	}
	for option, text := range options {
		write = withNested(write, "extra", option, value.String(text))
	}
	return write
}
