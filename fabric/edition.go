package fabric

import "github.com/selvedge-db/selvedge/internal/edition"

// Edition returns the edition of the fabric, or that of its parent if it is a region.
func (f *Fabric) Edition() edition.Edition {
	if f != nil && f.Scope.Parent != nil {
		f = f.Scope.Parent()
	}
	for e := edition.Latest; f != nil && e > edition.First; e-- {
		if _, raised := f.Collection(e.Marker()); raised {
			return e
		}
	}
	return edition.First
}
