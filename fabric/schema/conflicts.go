package schema

import (
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Disagreement is a setting of a collection that two locations have changed concurrently, to different values.
type Disagreement struct {
	Setting    string // as in waitForSync, indexes/by_city or promises/unique(email)
	Kept, Lost value.Value
}

// Disagree describes two concurrent values of the register at a path of a schema document. ok is false if no choice of a user is
// lost: the values mean the same, their parts merge, or the register is internal.
func Disagree(path value.Path, kept, lost value.Value) (d Disagreement, ok bool) {
	name := strings.Join(path, "/")
	option, isOption := strings.CutPrefix(name, extraPrefix)
	switch {
	case len(path) == 0, path[0] == SettingsMember, strings.HasPrefix(name, placementPrefix):
		return d, false
	case !isOption:
		return Disagreement{name, kept, lost}, !value.Equal(kept, lost)
	case isScoped(option), option == ownerPart, option == ExtraTransition, option == ExtraVersions, option == ExtraSwitchedAt:
		return d, false
	case (option == ExtraPromises || option == ExtraStream) && isMarked(kept.Str()) && isMarked(lost.Str()):
		return d, false
	}
	d = Disagreement{option, chosen(option, kept.Str()), chosen(option, lost.Str())}
	return d, !value.Equal(d.Kept, d.Lost)
}

// chosen returns what a user has chosen in an option, without the ids and times that the database has added.
func chosen(option, text string) value.Value {
	switch {
	case text == "":
		return value.Null()
	case option == ExtraPromises, strings.HasPrefix(option, promisePart):
		p := readPromises(text)
		if p.Strong() {
			return p.Invariants().With(StrongName, p.StrongValue())
		}
		return p.Invariants()
	case option == ExtraStream:
		return value.Object().With("retention", chosen(retentionPart, text)).With("compact", chosen(compactPart, text))
	case option == retentionPart:
		return value.String(readStream(text).EffectiveRetention().String())
	case option == compactPart:
		return value.Bool(readStream(text).Compact != 0)
	case option == ExtraEvents:
		_, stream := readEventsText(text)
		return value.Bool(stream != nil)
	}
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		return value.String(text)
	}
	if option == ExtraEventSettings {
		return chosen(retentionPart, textAt(v, "stream"))
	}
	return v
}

// Overruled is a disagreement between two registers of a schema document, both of which stay stored.
type Overruled struct {
	Disagreement
	KeptAt, LostAt value.Path
}

// OverruledIn lists the registers of a schema document that have no effect because of a concurrent one: older versions of a placed
// collection's settings, which a later write would have removed, and CRDT declarations below a declared field.
func OverruledIn(doc value.Value) (out []Overruled) {
	current := ReadDefinition(doc)
	for _, m := range members(doc, SettingsMember) {
		version, name, _ := strings.Cut(m.Name, " ")
		kept := current.settings[name]
		if version == kept.version {
			continue
		}
		if d, ok := Disagree(value.Path{name}, kept.value(), setting{text: m.Value.Str()}.value()); ok {
			out = append(out, Overruled{d, value.Path{SettingsMember, kept.member().Name}, value.Path{SettingsMember, m.Name}})
		}
	}
	fields := members(doc, "crdt")
	for i, inner := range fields {
		for _, outer := range fields[:i] {
			if rest, below := strings.CutPrefix(inner.Name, outer.Name); below && strings.HasPrefix(rest, ".") {
				d := Disagreement{"crdt/" + inner.Name, value.String(outer.Name), value.String(inner.Name)}
				out = append(out, Overruled{d, value.Path{"crdt", outer.Name}, value.Path{"crdt", inner.Name}})
			}
		}
	}
	return out
}
