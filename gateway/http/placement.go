package http

import (
	"strings"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// placement reads the data residency rule of a collection or stream from a JSON request body, or returns nil if there is none.
// The rule assigns each row or message to a region: the locations that may store it, such as those in the EU.
// Other spellings of "placement" are refused, because ignoring one would store the rows at all locations.
func (f *fields) placement() *region.Placement {
	for _, m := range f.of.Members() {
		switch strings.ToLower(m.Name) {
		case "placement", "placeby", "placehere", "shardby":
			if m.Name != "placement" {
				f.fail(`%q is not known: want placement, as in "placement": {"by": "region"}`, m.Name)
			}
		}
	}
	v := f.sub("placement")
	if v.IsNull() {
		return nil
	}
	p, err := region.ParsePlacement(value.AppendJSON(nil, v))
	if err != nil {
		f.fail("%v", err)
	}
	return p
}

// withPlacement adds a placement, unless it is nil, to the fields of a JSON reply.
func withPlacement(p *region.Placement, members ...value.Member) []value.Member {
	if p == nil {
		return members
	}
	v, _ := value.Parse([]byte(p.String()), value.DefaultLimits) // String returns JSON
	return append(members, member("placement", v))
}

// streamPlacement reads the placement from the body of a request that creates a stream. A body that does not seem to mention one
// is ignored, even if malformed, because clients written for other services send bodies of their own.
func streamPlacement(body []byte) (*region.Placement, error) {
	if text := strings.ToLower(string(body)); !strings.Contains(text, "place") && !strings.Contains(text, "shardby") {
		return nil, nil
	}
	v, _ := value.Parse(body, value.DefaultLimits) // a malformed body parses as null, which is refused below
	f := object(v)
	p := f.placement()
	return p, f.err
}
