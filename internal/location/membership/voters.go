package membership

import (
	"context"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/voters"
)

// SetVoters names the voters of the planet, or none.
func (s *Service) SetVoters(ctx context.Context, names []string) error {
	system := s.Replicas.ByID(registry.SystemID).fabric
	for _, name := range names {
		if _, isMember := system.Status().Members.ByName(name); !isMember {
			return notMember(name, registry.SystemID)
		}
	}
	if err := system.Require(ctx, feature.Failover); err != nil {
		return err
	}
	return voters.Write(ctx, system, names, uint32(s.Env.Rand.Uint64()))
}

// DescribeVoters lists the voters of the planet as this location hears them.
func (s *Service) DescribeVoters() ([]api.Voter, error) {
	group, err := s.Voters.Named()
	return s.describeGroup(group), err
}

func (s *Service) describeGroup(group member.Voters) (out []api.Voter) {
	if group.IsZero() {
		return nil
	}
	heard := s.Replicas.ByID(registry.SystemID).Heard()
	for _, m := range s.Voters.Members(group) {
		one := api.Voter{Name: m.Name, State: api.MemberUp}
		if m.State != member.Joined {
			one.State = api.MemberEvicted
		} else if m.Name != s.Name && !heard[m.Name] {
			one.State = api.MemberAway
		}
		out = append(out, one)
	}
	return out
}

// votersOf names the voters of a group. obstacle says why they can record nothing, or is empty.
func (s *Service) votersOf(group member.Voters) (names []string, obstacle string) {
	var absent []string
	for _, v := range s.describeGroup(group) {
		if names = append(names, v.Name); v.State != api.MemberUp {
			absent = append(absent, v.Name)
		}
	}
	if 2*len(absent) > len(names) {
		obstacle = fmt.Sprintf("the voters %s are away", strings.Join(absent, ", "))
	}
	return names, obstacle
}

// votersWarning returns a warning if the fabric does not use the named voters, or has lost one of its voters. Otherwise it returns "".
func (s *Service) votersWarning(inUse member.Voters) string {
	if named, err := s.Voters.Named(); err == nil && named != inUse {
		return "it changes to the voters that were named last when its members, and a majority of those voters, are up"
	}
	for _, v := range s.describeGroup(inUse) {
		if v.State == api.MemberEvicted {
			return fmt.Sprintf("the voter %s has left the planet: name the voters again with `selvedge location voters`", v.Name)
		}
	}
	return ""
}

// VotingIncarnation implements voters.Config.Incarnation. A store from a backup, or one that the planet has rejected, joins again
// before it votes.
func (s *Service) VotingIncarnation() clock.Origin {
	system := s.Replicas.ByID(registry.SystemID)
	if system == nil || s.Sets.IsFurther() || system.RejectedFor() != 0 || system.IsRejoining() {
		return 0
	}
	if reg := system.Registration(); !reg.Restored && !reg.Joining {
		return reg.Self
	}
	return 0
}
