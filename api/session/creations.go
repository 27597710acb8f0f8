package session

import "github.com/selvedge-db/selvedge/clock"

// The commits of the system fabric that have created the regions of a fabric have a section of their own, under the complement of that
// fabric's hash. Clients and older versions pass it on like that of any other fabric.

// CreationsToken encodes commits that have created regions of a fabric.
func CreationsToken(tenant, name string, commits clock.Vector) string {
	return string(appendToken(nil, plainVersion, []section{{^fabricHash(tenant, name), commits}}))
}

// Creations returns the commits that have created the regions of a fabric which the session has used.
func (o Others) Creations(tenant, name string) (commits clock.Vector) {
	if len(o.sections) == 0 {
		return nil
	}
	hash := ^fabricHash(tenant, name)
	for i, s := range o.sections {
		if s.fabric == hash || s.fabric == overflowFabric {
			rows, _ := split(o.sections[i:i+1], hash)
			commits = commits.Max(rows)
		}
	}
	return commits
}
