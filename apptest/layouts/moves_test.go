package layouts

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// move is the move of a subject, a region or a shard, which an operator makes while the program goes on.
type move struct {
	done  chan struct{}
	err   error
	pause time.Duration
}

func (u *user) startMove(work func(operator *user) error) answer {
	m, operator := &move{done: make(chan struct{})}, u.administrator()
	operator.session = u.session
	go func() {
		defer close(m.done)
		m.err = work(operator)
	}()
	u.move = m
	return success(nil)
}

// continues reports whether the move is still under way after a pause. The pauses grow, so that a slow move costs few requests.
func (m *move) continues() bool {
	m.pause += time.Millisecond + m.pause/4
	select {
	case <-m.done:
		return false
	case <-time.After(m.pause):
		return true
	}
}

func (u *user) finishMove() answer {
	m := u.move
	<-m.done
	if u.move = nil; m.err != nil {
		return failure(m.err)
	}
	return success(nil)
}

func (u *user) stopBackground() {
	if u.move != nil { // a difference has ended the program
		u.finishMove()
	}
	for _, w := range u.watchers {
		_ = w.Close()
	}
}

// keylessRead returns a read whose answer does not depend on the names of subjects.
func (p *program) keylessRead() step {
	sum := sumOfOrders()
	sum.name = "sum"
	return oneOf(p, sum,
		step{name: "count", request: "GET /collection/orders/count", pick: "count", scans: true},
		step{name: "rows", request: cursor(`FOR o IN orders SORT o.name RETURN [o.name, o.total]`), scans: true},
		step{name: "join", request: cursor(`FOR o IN orders FOR c IN customers FILTER c.team == o.team SORT o.name RETURN [o.name, c.city]`), scans: true})
}

func (p *program) readWhileMoving() {
	st := p.keylessRead()
	p.read(st.name+" during the move", st).whileMoving = true
}

// Without regions, a customer moves by an update of its field.
func subjectMovesArea() area {
	return area{name: "moves", period: 6, turns: 1, next: func(p *program) {
		k := oneOf(p, p.customers("ab")...)
		to := map[string]string{"eu": "us", "us": "eu"}[k.firstRegion()]
		p.add("start", step{auxiliary: true, run: func(u *user) answer {
			return u.startMove(func(operator *user) error {
				if !u.hasRegions() {
					return nil
				}
				_, err := operator.moveSubject(k, to)
				return err
			})
		}})
		p.readWhileMoving()
		p.add("finish", step{auxiliary: true, run: func(u *user) answer {
			if a := u.finishMove(); !a.ok() {
				return a
			}
			var err error
			if u.at = 0; u.hasRegions() {
				u.names[k], err = u.moveSubject(k, to) // a repeat returns the new name
			} else {
				err = u.require(fmt.Sprintf(`PATCH /document/customers/~%s {"region":%q}`, k, to))
			}
			if u.regions[k] = to; err != nil {
				return failure(err)
			}
			return success(nil)
		}})
		p.send("get after the move", "GET /document/customers/~%s", k)
	}}
}

func (u *user) moveSubject(k key, to string) (name string, err error) {
	for id, end := "", time.Now().Add(u.patience); ; {
		a := u.send(fmt.Sprintf(`POST /regions/^%s/moves {"subject":"~%[1]s","to":%q,"id":%q}`, k, to, id))
		if member(a.body, "result", "complete") == true {
			return fmt.Sprint(member(a.body, "result", "movedTo")), nil
		}
		if !a.ok() || time.Now().After(end) {
			return u.whole(k), fmt.Errorf("moving %s: %d %s", k, a.status, encode(a.body))
		}
		id = fmt.Sprint(member(a.body, "result", "id"))
	}
}

func regionMovesArea() area {
	return area{name: "region-moves", period: 50, turns: 1, next: func(p *program) {
		which := p.IntN(2)
		p.add("start", step{auxiliary: true, run: func(u *user) answer {
			return u.startMove(func(operator *user) error { return operator.moveAndReturn(which) })
		}})
		for range 8 {
			p.add("write during the move", step{request: raiseOne(p.key('o')), run: func(u *user) answer {
				u.move.pause += 10 * time.Millisecond // spreads the writes over the move
				u.move.continues()
				return u.fetch(u.current.request)
			}})
		}
		p.readWhileMoving()
		p.add("finish", step{auxiliary: true, run: (*user).finishMove})
	}}
}

// moveAndReturn takes a region or shard to the locations or the machine of another one, and back.
func (u *user) moveAndReturn(which int) error {
	if u.sets > 1 {
		return errors.Join(u.moveToNextSet(u.scopes()[which+1]), u.moveToNextSet(u.name))
	}
	if u.machines > 1 {
		return errors.Join(u.moveShard(which+1, which+1), u.moveShard(which+1, which))
	}
	names := slices.Sorted(maps.Keys(u.members))
	if len(names) == 0 {
		return nil
	}
	home, away := u.members[names[which]], u.members[names[1-which]]
	return u.require(moveRegion(names[which], away...), moveRegion(names[which], home...))
}

func moveRegion(name string, locations ...string) string {
	return fmt.Sprintf(`PATCH /regions/%s {"locations":%s}`, name, encode(locations))
}
