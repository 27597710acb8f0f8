package rowfile

import (
	"bytes"
	"errors"
)

// isFeatureCollection recognizes a GeoJSON FeatureCollection from a prefix, which may end before the "type" member. An object
// with a _key or an _id is a stored document, regardless of its other members.
func isFeatureCollection(object []byte) bool {
	var kind, features []byte
	for m := range members(object) {
		switch m.name {
		case "_key", "_id":
			return false
		case "type":
			kind = m.value
		case "features":
			features = m.value
		}
	}
	if !bytes.HasPrefix(features, []byte{'['}) {
		return false
	}
	if kind == nil && valueSize(object) < 0 {
		first := skipSpace(features[1:])
		return string(memberOf(first, "type").value) == `"Feature"` || memberOf(first, "geometry").value != nil
	}
	return string(kind) == `"FeatureCollection"`
}

// skipMembers consumes the members of a FeatureCollection that precede its features if first is true. Otherwise it consumes
// those that follow them, and the closing brace.
func (s *valueSource) skipMembers(first bool) error {
	for ; ; first = false {
		if c, _ := s.in.peekToken(); c == '}' && !first {
			s.in.pos++
			s.inFeatureCollection = false
			return nil
		}
		if !first {
			if err := s.expect(',', "after object key:value pair"); err != nil {
				return err
			}
		}
		text, _, err := s.readValue()
		if err != nil {
			return err
		}
		name, ok := stringOf(text)
		if !ok {
			return s.fatalError(s.in.line, errors.New("a member of the FeatureCollection has no name"))
		}
		if err := s.expect(':', "after object key"); err != nil {
			return err
		}
		if name == "features" && s.in.rest()[0] == '[' {
			s.in.pos++
			s.inArray, s.inFeatureCollection, s.hasElement = true, true, false
			return nil
		}
		if _, _, err := s.readValue(); err != nil {
			return err
		}
		if name == "crs" {
			s.warnOnce(name, "the member \"crs\" of the FeatureCollection is left out; coordinates must be longitude and latitude")
		} else if name != "type" && name != "bbox" {
			s.warnOnce("members", "members of the FeatureCollection like %.40q are left out: only its features become documents", name)
		}
	}
}
