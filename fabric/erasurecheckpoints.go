package fabric

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// The checkpoint of a batched query (batched.Checkpoint) has the first and the last key that are left to do. Removing it would run the
// query again, so an erasure narrows that range to keys of other subjects.

// narrowCheckpoints returns the writes that take the keys of the subjects out of all checkpoints.
func narrowCheckpoints(v *View, set *SubjectSet, markers *subjectRecords) (writes []Write, err error) {
	if _, exists := v.state.schema.Collection(applicationCollection); !exists {
		return nil, nil
	}
	isGone := func(key string) bool { return isErasedOrMoved(markers.stateOfKey(key)) }
	mustGo := func(key string) bool { return set.OfKey(key) != "" && isGone(key) }
	scanErr := v.Each(applicationCollection, BatchCheckpointPrefix, false, func(d Document) bool {
		if !strings.HasPrefix(d.Key, BatchCheckpointPrefix) {
			return false
		}
		stored := value.Lazy(string(d.Text))
		var c value.Value
		c, err = value.Parse([]byte(stringMember(stored, "json")), value.DefaultLimits)
		if err == nil && (mustGo(stringMember(c, "next")) || mustGo(stringMember(c, "last"))) {
			c, err = narrowCheckpoint(v, c, isGone)
			w := NewWrite(Replace, applicationCollection, strings.Clone(d.Key), stored.With("json", value.String(c.String())))
			w.IfRev = d.Rev() // a batch may commit meanwhile
			writes = append(writes, w)
		}
		return err == nil
	})
	return writes, cmp.Or(scanErr, err)
}

func narrowCheckpoint(v *View, c value.Value, isGone func(key string) bool) (value.Value, error) {
	all, ended := v.Collections(), c.Without("next").Without("last")
	source := slices.IndexFunc(all, func(coll Collection) bool { return coll.ID() == stringMember(c, "sourceId") })
	if source < 0 { // it was dropped
		return ended.With("state", value.String("cancelled")), nil
	}
	for _, bound := range []string{"next", "last"} {
		old, nearest := stringMember(c, bound), ""
		if !isGone(old) {
			continue
		}
		if err := v.Each(all[source].Name, old, bound == "last", func(d Document) bool {
			if !isGone(d.Key) {
				nearest = strings.Clone(d.Key)
			}
			return nearest == ""
		}); err != nil {
			return c, err
		}
		if c = c.With(bound, value.String(nearest)); nearest == "" || stringMember(c, "next") > stringMember(c, "last") {
			scanned, _ := c.Get("scanned")
			return ended.With("state", value.String("done")).With("total", scanned), nil
		}
	}
	return c, nil
}

func stringMember(object value.Value, name string) string {
	member, _ := object.Get(name)
	return member.Str()
}
