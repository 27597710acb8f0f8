package schema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// A bounded counter, such as a stock that must not fall below zero, is changed at many locations at once. Each may change it without asking
// the others only by its own share of the remaining range: its escrow ("rights" in stored names).
//
// The initial escrow (crdt.Bounds.Initial) belongs to the location that declared the bounds. Two locations may declare them concurrently, and
// must not both spend it. So the collection's options (CollectionSpec.Extra) have a last-writer-wins register per field, with the replica id
// (clock.Origin) of the holder. Until every location knows the winner, the register says "pending" and none holds the escrow.

const (
	// ExtraEscrowHolder is the key in CollectionSpec.Extra under which Collection.EscrowHolder is stored, in decimal digits.
	// That holder applies to fields without a register of their own.
	ExtraEscrowHolder = "rightsFrom"
	// extraEscrow is the prefix of a register's name. The path of the field follows it.
	extraEscrow   = "rights:"
	pendingSuffix = " pending"
)

// EscrowRegister makes the register for a field that a location declares.
func EscrowRegister(field value.Path, from clock.Origin, pending bool) value.Member {
	text := strconv.FormatUint(uint64(from), 10)
	if pending {
		text += pendingSuffix
	}
	return value.Member{Name: extraEscrow + field.String(), Value: value.String(text)}
}

// HasEscrow reports whether the options in a schema document have an escrow register.
func HasEscrow(extra value.Value) bool {
	return slices.ContainsFunc(extra.Members(), func(m value.Member) bool {
		return (m.Name == ExtraEscrowHolder || strings.HasPrefix(m.Name, extraEscrow)) && m.Value.Str() != ""
	})
}

// InitialEscrowHolder returns the location with the initial escrow of a field, or 0 while it is pending.
func (c *Collection) InitialEscrowHolder(field value.Path) clock.Origin {
	if text := c.Extra[extraEscrow+field.String()]; text != "" {
		return parseEscrowHolder(text)
	}
	return c.EscrowHolder
}

// PendingEscrow is a register that names a location which has not confirmed it yet.
type PendingEscrow struct {
	Name, Text string
	From       clock.Origin
}

// Confirmed returns the register without its pending mark. It is written once every location knows the declaration.
func (p *PendingEscrow) Confirmed() value.Member {
	return value.Member{Name: p.Name, Value: value.String(strings.TrimSuffix(p.Text, pendingSuffix))}
}

func (c *Collection) readEscrow() {
	c.EscrowHolder = parseEscrowHolder(c.Extra[ExtraEscrowHolder])
	for name, text := range c.Extra {
		if number, pending := strings.CutSuffix(text, pendingSuffix); pending && strings.HasPrefix(name, extraEscrow) {
			c.PendingEscrow = append(c.PendingEscrow, PendingEscrow{name, text, parseEscrowHolder(number)})
		}
	}
	slices.SortFunc(c.PendingEscrow, func(a, b PendingEscrow) int { return strings.Compare(a.Name, b.Name) })
}

// parseEscrowHolder returns the origin in a register, or 0 if the register is pending.
func parseEscrowHolder(text string) clock.Origin {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0 // no location holds the escrow
	}
	return clock.Origin(n)
}
