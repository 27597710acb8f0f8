package apply

import (
	"github.com/selvedge-db/selvedge/api"
)

// checkIssuer refuses, before anything changes, an issuer that this planet cannot store.
func checkIssuer(t *target, d api.Issuer) error {
	if err := t.service.EndUserRegistry().CheckDevIssuer(d); err != nil {
		return api.Fail(api.BadParameter, "%v", err)
	}
	return nil
}

// issuerWarnings returns the warnings of all issuers that the fabric has after the plan, including unmanaged ones.
func (p *plan) issuerWarnings() (warnings []string) {
	if len(p.problems) > 0 {
		return nil
	}
	issuers := objectsAfter(p, kindIssuer, p.have.Issuers, p.want.Issuers)
	for _, name := range sortedKeys(issuers) {
		d, _ := convert[api.Issuer](issuers[name]) // planIssuers has reported a failure as a problem
		for _, warning := range d.Warnings() {
			warnings = append(warnings, kindIssuer+" "+name+": "+warning)
		}
	}
	return warnings
}
