package policy

import "strings"

// StagedTarget returns the name that a staged collection, NAME.staged-ID, gets when it is published. ok is false for other names.
func StagedTarget(name string) (target, id string, ok bool) { return strings.Cut(name, ".staged-") }

// staged shows a staged collection only to the unrestricted administrators of its target. A right to all collections must not
// bypass the rules of the target.
func (r *Rights) staged(target string) *Collection {
	if c := r.limit.apply(target, r.granted(target)); c.right.Has(Admin) && c.Whole() {
		return c
	}
	return &Collection{}
}
