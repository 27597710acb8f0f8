package api

import "strings"

// SubscriptionChange sets members of a declaration. It gets the stored declaration, or an empty one for a new subscription, and may run more than once.
type SubscriptionChange func(*SubscriptionSpec)

// normalize gives each type and scope one spelling.
func (p *SubscriptionSpec) normalize() {
	if p.Type == "" {
		p.Type = "exclusive"
	}
	if p.Scope == "local" {
		p.Scope = ""
	}
	p.Type = strings.ReplaceAll(strings.ToLower(p.Type), "_", "-")
}

func defaultDeadLetter(stream, subscription string) string {
	return strings.ReplaceAll(stream, ":", "-") + "-" + subscription + deadLetterEnd
}

// revise gives the declaration after a change, if it is valid and the caller may make it. Every consumer may repeat the stored declaration.
// stored is nil for a subscription that does not exist.
func revise(c *Call, at *storedStream, stored *SubscriptionSpec, change SubscriptionChange) (SubscriptionSpec, error) {
	before := SubscriptionSpec{Creator: creatorOf(c)}
	if stored != nil {
		before = *stored
	}
	spec := before
	change(&spec)
	spec.Creator = before.Creator
	spec.normalize()
	if stored != nil && spec == before {
		return spec, mayConsume(c, at, stored)
	}
	if stored != nil && spec.Pipeline != before.Pipeline && before.Pipeline == "" {
		return spec, Fail(BadParameter, "%s has a subscription %s that is not the pipeline's: remove it first, or use another name", quote(at.name), quote(at.subscription))
	}
	// A stored dead-letter stream goes with its attempts. The default one needs no right of the caller, so check has to derive it again.
	if spec.DeadLetter == before.DeadLetter && (spec.Attempts == 0 || spec.DeadLetter == defaultDeadLetter(at.name, at.subscription)) {
		spec.DeadLetter = ""
	}
	if err := spec.check(c, at.name, at.subscription); err != nil {
		return spec, err
	}
	if stored != nil && spec == before {
		return spec, mayConsume(c, at, stored)
	}
	return spec, mayManage(c, at, stored)
}

// loadDeclaration is load that gives the declaration of the local subscription, or nil when there is none.
func (s *storedStream) loadDeclaration() (*SubscriptionSpec, error) {
	if found, err := s.load(); err != nil || !found {
		return nil, err
	}
	spec := s.record.SubscriptionSpec
	return &spec, nil
}
