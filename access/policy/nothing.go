package policy

import "slices"

// Nothing reports whether the caller has no right to the fabric or anything in it. The
// fabric then does not exist for the caller.
func (r *Rights) Nothing() bool {
	if r == nil {
		return false
	}
	// Workers are saved queries, pipelines and functions. The defaults apply to the workers, user collections and system collections that no role names.
	granted := r.fabric | r.defaultWorker | r.defaultUser.right | r.defaultSystem.right
	for _, c := range r.collections {
		granted |= c.right
	}
	for _, right := range r.workers {
		granted |= right
	}
	return granted == 0 && !slices.ContainsFunc(r.streams, func(s *Rights) bool { return !s.Nothing() })
}
