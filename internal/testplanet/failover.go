package testplanet

import (
	"fmt"
	"time"
)

// Failover switches failover on for fabrics or regions, and waits until all their members know that evictions may begin.
func (p *Planet) Failover(after time.Duration, scopes ...string) {
	p.T.Helper()
	for _, scope := range scopes {
		p.Eventually(func() (waiting error) {
			for location, f := range p.copiesOf(scope) {
				self, members := f.Membership()
				if self == members.Anchor() && members.Failover().AfterMs != after.Milliseconds() {
					if err := f.AppendMember(p.Ctx(), members.SetFailover(after.Milliseconds())); err != nil {
						return err
					}
				}
				if setting := members.Failover(); !setting.Armed || setting.AfterMs != after.Milliseconds() {
					waiting = fmt.Errorf("the failover of %s at %s is %+v", scope, location, setting)
				}
			}
			return waiting
		})
	}
}
