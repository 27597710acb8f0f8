package membership

import (
	"context"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

const howToKeepSubscriptions = "let their consumers finish there and remove them, after creating subscriptions with the scope global in their place; or use force, which drops them"

// maxNamedSubscriptions bounds the length of a refusal.
const maxNamedSubscriptions = 20

// describeSubscriptions names the local subscriptions and MQTT sessions whose consumers would miss messages if this location left the
// fabric, or returns "". In a region that includes subscriptions without a backlog, because clients continue at another member by themselves.
func (h *Replica) describeSubscriptions(ctx context.Context) (string, error) {
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	var named []string
	for _, c := range v.Collections() {
		if c.Stream == nil {
			continue
		}
		add := func(name string, backlog int64) {
			named = append(named, fmt.Sprintf("%s of stream %s, %s", name, c.Name, FormatCount(backlog, "unacknowledged message")))
		}
		if err := h.eachNeededSubscription(v, &c, add); err != nil {
			return "", err
		}
		if err := mqttstore.EachBacklog(ctx, h.fabric, c.Name, add); err != nil {
			return "", err
		}
	}
	if len(named) == 0 {
		return "", nil
	}
	title, _ := h.Titled()
	return fmt.Sprintf("%s has %s of %s (%s) that no other location has", h.service.Name, FormatCount(int64(len(named)), "subscription"), title,
		strings.Join(named[:min(len(named), maxNamedSubscriptions)], "; ")), nil
}

func (h *Replica) eachNeededSubscription(v *fabric.View, c *fabric.Collection, visit func(name string, backlog int64)) error {
	var positions []fabric.Position
	if err := v.Positions(c, func(p fabric.Position) bool { positions = append(positions, p); return true }); err != nil {
		return err
	}
	for _, p := range positions {
		r, err := stream.DecodeRecord(p.Data)
		if err != nil {
			return err
		}
		backlog, _, err := stream.NewLog(h.fabric, c.Name, c.ID()).Backlog(v, c, &p, &r)
		if err != nil {
			return err
		}
		if backlog > 0 || h.fabric.Scope.Region != "" && !c.Local {
			visit(p.Name, backlog)
		}
	}
	return nil
}

// withRegions returns the fabric and those of its regions that this location holds, which it would leave too.
func (h *Replica) withRegions() []*Replica {
	all := []*Replica{h}
	for _, other := range h.service.Replicas.All() {
		if ref := other.reg.Ref(); ref.Region != "" && ref.Tenant == h.reg.Tenant && ref.Fabric == h.reg.Name {
			all = append(all, other)
		}
	}
	return all
}
