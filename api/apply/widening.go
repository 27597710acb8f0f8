package apply

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Deleting one line of a definition can expose data. This file adds a detail to each change that lets somebody do more than before.

func (s *step) widensf(format string, args ...any) {
	s.Details = append(s.Details, "access widens: "+fmt.Sprintf(format, args...))
}

func (s *step) mayWidenf(format string, args ...any) {
	s.Details = append(s.Details, "access may widen: "+fmt.Sprintf(format, args...))
}

// noteWiderAccess compares each changed object with its declaration, and ignores the stages in between. The object's last step gets
// the details.
func (p *plan) noteWiderAccess() {
	last := map[definition.Object]*step{}
	for _, s := range p.steps {
		if s.Action != definition.Remove {
			last[s.Object] = s
		}
	}
	for o, s := range last {
		switch o.Kind {
		case kindRole:
			p.noteWiderRole(s)
		case kindCollection:
			p.noteWiderFiles(s)
		case kindFunction:
			p.noteWiderFunction(s)
		case kindIssuer:
			p.noteWiderIssuer(s)
		case kindSubscription:
			parent, name, _ := strings.Cut(o.Name, "/")
			if isTrue(p.have.Streams[parent].Subscriptions[name].Private) && !isTrue(p.want.Streams[parent].Subscriptions[name].Private) {
				s.widensf("every caller who reads the whole stream can take its messages")
			}
		}
	}
}

func (p *plan) noteWiderRole(s *step) {
	old, oldErr := policy.ParseRole(valueOf(p.have.Roles[s.Name]))
	next, err := policy.ParseRole(valueOf(p.want.Roles[s.Name]))
	if !hasKey(p.have.Roles, s.Name) || oldErr != nil || err != nil { // nobody holds a new role, and normalize reports an invalid one
		return
	}
	for _, w := range policy.Widenings(old, next) {
		switch {
		case w.Collection != "" && !p.existsAfterwards(w.Collection):
		case w.Uncertain:
			s.mayWidenf("%s", w.Text)
		default:
			s.widensf("%s", w.Text)
		}
	}
}

// existsAfterwards reports whether an entry of a role can match a collection or stream after the apply.
func (p *plan) existsAfterwards(name string) bool {
	name = strings.TrimSuffix(name, rows.EventsOf(""))
	if p.want.kindOf(name) != "" {
		return true
	}
	return !p.remoteLeftovers[name] && !slices.ContainsFunc([]string{kindCollection, kindStream, kindMaterialized},
		func(kind string) bool { return p.managed[object(kind, name)] })
}

func (p *plan) noteWiderFiles(s *step) {
	old, next := publicFilesOf(p.have.Collections[s.Name]), publicFilesOf(p.want.Collections[s.Name])
	if next.Originals && !old.Originals {
		s.widensf("anybody can download its files as they were uploaded, with their metadata")
	}
	if gained := without(sortedKeys(next.Sizes), sortedKeys(old.Sizes)); len(gained) > 0 {
		s.widensf("anybody can download its images in the sizes %s", strings.Join(gained, ", "))
	}
	if (next.Originals || len(next.Sizes) > 0) && len(old.Names) > 0 && (len(next.Names) == 0 || len(without(next.Names, old.Names)) > 0) {
		s.mayWidenf("files with other names become public")
	}
}

func publicFilesOf(c definition.Collection) definition.PublicFiles {
	if c.Files.Public == nil {
		return definition.PublicFiles{}
	}
	return *c.Files.Public
}

func (p *plan) noteWiderFunction(s *step) {
	old, next := p.have.Functions[s.Name], p.want.Functions[s.Name]
	if next.Public && !old.Public {
		s.widensf("anybody can call it without credentials")
	}
	if !hasKey(p.have.Functions, s.Name) {
		return
	}
	switch {
	case old.Roles == nil && old.RunAs == "": // it had all rights
	case next.Roles == nil && next.RunAs == "":
		s.widensf("it runs with all rights in the fabric; roles: [] would give it none")
	case old.RunAs == next.RunAs:
		p.noteRoleList(s, "it", old.Roles, next.Roles)
	case next.RunAs == runAsCaller:
		s.mayWidenf("it runs with the rights of its caller instead of its roles")
	case len(next.Roles) > 0:
		s.mayWidenf("the rules of its caller no longer apply")
	}
	noteGained := func(ability string, before, after []string) {
		if gained := without(after, before); len(gained) > 0 {
			s.widensf("it may %s %s", ability, strings.Join(gained, ", "))
		}
	}
	noteGained("issue tickets for", old.Tickets, next.Tickets)
	noteGained("send requests to", old.Hosts, next.Hosts)
	noteGained("read the secrets", old.Secrets, next.Secrets)
}

// noteRoleList compares the roles of a holder. Losing a role lifts its denials.
func (p *plan) noteRoleList(s *step, holder string, old, next []string) {
	for _, name := range without(next, old) {
		s.widensf("%s gets the role %s", holder, name)
	}
	for _, name := range without(old, next) {
		if denied, _ := p.have.Roles[name].Operations.Get("deny"); denied.Len() > 0 {
			s.mayWidenf("%s loses the role %s, which denies operations", holder, name)
		}
	}
}

func (p *plan) noteWiderIssuer(s *step) {
	old, next := p.have.Issuers[s.Name], p.want.Issuers[s.Name]
	p.noteRoleList(s, "each of its users", old.Roles, next.Roles)
	for _, claim := range sortedSet(slices.Concat(sortedKeys(old.RoleClaims), sortedKeys(next.RoleClaims))) {
		before, after := old.RoleClaims[claim], next.RoleClaims[claim]
		for _, text := range sortedSet(slices.Concat(sortedKeys(before), sortedKeys(after))) {
			p.noteRoleList(s, fmt.Sprintf("a user with %q in %s", text, claim), without(before[text], old.Roles), without(after[text], old.Roles))
		}
	}
	if !hasKey(p.have.Issuers, s.Name) {
		return
	}
	for _, claim := range sortedSet(slices.Concat(sortedKeys(old.Require), sortedKeys(next.Require))) {
		switch had := hasKey(old.Require, claim); {
		case value.Equal(old.Require[claim], next.Require[claim]):
		case next.Provider == "" && !hasKey(next.Require, claim):
			s.widensf("the claim %s is no longer checked", claim)
		case had || old.Provider != "": // a new condition can replace that of the provider
			s.mayWidenf("the condition of the claim %s changes", claim)
		}
	}
	// Every other member decides which tokens are valid or what they stand for.
	before, after := membersOf(valueOf(old)), membersOf(valueOf(next))
	for _, name := range without(sortedSet(slices.Concat(sortedKeys(before), sortedKeys(after))), []string{"roles", "roleClaims", "require"}) {
		if !value.Equal(before[name], after[name]) {
			s.mayWidenf("the change of %s affects which tokens are accepted, or what they reach", name)
		}
	}
}
