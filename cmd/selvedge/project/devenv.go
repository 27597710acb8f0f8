package project

// SiteVariable is the address of the project's site. It is built in only at the locations of `selvedge dev`, because elsewhere the
// address that the command uses need not be the one that visitors use.
const SiteVariable = "SELVEDGE_SITE"

// loadDevEnv takes devEnv out of the definition.
func (l *loader) loadDevEnv() {
	l.devEnv = asObject(popMember(l.definition, "devEnv"))
	for name := range l.devEnv {
		if m := validVariablePattern.FindStringSubmatch("${" + name + "}"); m == nil || m[1] != name {
			l.failf(l.position("devEnv", name), "%q is no name of a variable; use letters, digits and _", name)
		} else if name == HostVariable || name == APIVariable || name == IssuerVariable {
			l.failf(l.position("devEnv", name), "selvedge dev provides %s itself; remove it here, or set it in an env file", name)
		}
	}
}

// DevValue returns the value that a variable has at a location of `selvedge dev` if the environment does not set it, or "".
func (p *Project) DevValue(name string) string { return asString(p.devEnv[name]) }

// hasDevValue reports whether a variable has a value at the locations of `selvedge dev`, and only there.
func (p *Project) hasDevValue(name string) bool {
	return name == IssuerVariable || name == SiteVariable || p.DevValue(name) != ""
}

// NeedsDevValues reports whether the project uses a variable that lookup lacks, and that has a value under `selvedge dev`.
func (p *Project) NeedsDevValues(lookup func(name string) string) bool {
	for _, name := range p.usedVariables() {
		if p.hasDevValue(name) && lookup(name) == "" {
			return true
		}
	}
	return false
}
