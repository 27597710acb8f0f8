package testplanet

import (
	"fmt"
	"strings"
	"time"
)

// Failover sets the failover of fabrics, and waits until all members of the named scopes know that evictions may begin. A region has
// the setting of its fabric, so naming one switches on the fabric and all its regions.
func (p *Planet) Failover(after time.Duration, scopes ...string) {
	p.T.Helper()
	for _, scope := range scopes {
		parent, _, _ := strings.Cut(scope, ".")
		p.Eventually(func() (err error) {
			for _, m := range p.Find("") {
				if m.Running == nil && m.Single == nil {
					continue
				}
				if _, err = p.Try(m.Name, parent, fmt.Sprintf(`PUT /database/failover {"afterMs": %d}`, after.Milliseconds())); err == nil {
					break
				}
			}
			return err
		})
		p.Eventually(func() error {
			copies := p.copiesOf(scope)
			if len(copies) == 0 {
				return fmt.Errorf("no location has %s", scope)
			}
			for location, f := range copies {
				_, members := f.Membership()
				if setting := members.Failover(); setting.Armed != (after > 0) || setting.AfterMs != after.Milliseconds() {
					return fmt.Errorf("the failover of %s at %s is %+v", scope, location, setting)
				}
			}
			return nil
		})
	}
}
