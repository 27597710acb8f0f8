package layouts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/region"
)

// scopes returns the name of the fabric, and then those of its regions and shards.
func (l layout) scopes() []string {
	names := []string{l.name}
	for _, name := range slices.Sorted(maps.Keys(l.members)) {
		names = append(names, region.FabricName(l.name, name))
	}
	for i := range l.shards {
		names = append(names, region.FabricName(l.name, region.ShardName(i+1, l.shards)))
	}
	return names
}

// spreadOverSets begins with the second set, so that the fabric is apart from the system fabric.
func (s *site) spreadOverSets() (err error) {
	for i, scope := range s.scopes() {
		err = errors.Join(err, s.moveToSet(scope, i+1))
	}
	return err
}

// mayReadStaleView reports whether the step has read a materialized query without a session token, and used up the second
// for which such a read waits.
func (u *user) mayReadStaleView(waited time.Duration) bool {
	return waited >= time.Second && u.sets > 1 && u.current.readOnly && strings.HasPrefix(u.current.area, "materialized")
}

// moveInterval is the number of steps between two moves.
var moveInterval = testsize.Of(100, 25)

// moveBefore moves a scope to another set before some of the steps.
func (s *site) moveBefore(p *program, step int) error {
	if s.sets <= 1 || (p.seed+step)%moveInterval != 20 {
		return nil
	}
	scopes := s.scopes()
	return s.moveToNextSet(scopes[(p.seed+step/moveInterval)%len(scopes)])
}

func (s *site) moveToNextSet(scope string) error {
	s.moving.Lock()
	defer s.moving.Unlock()
	return s.moveToSet(scope, int(s.planet.Node(hub).ServingSet("demo", scope)[0]-'a')+1)
}

var unfinishedMove = regexp.MustCompile(`"move":\{[^}]*\}`)

func (s *site) moveToSet(scope string, set int) error {
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	defer cancel()
	var reason error // of the last attempt that the deadline has not cut short
	err := testplanet.Poll(*patience, func() error {
		err := s.planet.Node(hub).MoveToSet(ctx, "demo", scope, string(rune('a'+set%s.sets)), false)
		if ctx.Err() == nil {
			reason = err
		}
		return err
	})
	if err != nil {
		moves := unfinishedMove.FindAllString(encode(s.administrator().send("GET /_fabric/_system/_api/sets").body), -1)
		return fmt.Errorf("moving %s to another set %s: %w", scope, moves, errors.Join(reason, err))
	}
	return nil
}
