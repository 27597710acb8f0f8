package schema

// ExtraStagedUntil is the key in Collection.Extra of a collection that was created under a temporary name, to be filled and then
// published. Its value is the decimal time of the last commit before the publication, and until then the greatest time.
const ExtraStagedUntil = "stagedUntil"

// Staged reports whether the collection awaits its publication, which gives it its StoredName.
func (c *Collection) Staged() bool { return c.MovedFrom != "" && c.Extra[ExtraStagedUntil] != "" }

// StagedFor lists the staged collections that would get a name.
func (s *Schema) StagedFor(name string) (staged []*Collection) {
	n, _ := s.lookupName(name)
	for _, c := range n.moved {
		if c.Staged() {
			staged = append(staged, c)
		}
	}
	return staged
}
