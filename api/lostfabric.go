package api

import "errors"

// ErrLost is the cause of the error of Fabrics.Fabric if the fabric exists, but no replica set has a copy.
var ErrLost = errors.New("the fabric is lost")

// LostError is the error for a fabric, region or shard of which no replica set has a copy.
func LostError(code Code, name string) *Error {
	return Fail(code, "%s is lost: no replica set has served it since a set was restored or replaced", name).
		WithHelp("The operator must start all sets. If that does not help, restore a set from a backup that has it, or drop it.")
}

// explainLost tells a caller with rights in a lost fabric why it is missing. Others must not learn that it exists.
func (s *Scopes) explainLost(c *Call, err error) error {
	if !errors.Is(err, ErrLost) {
		return err
	}
	if rights, failure := s.service.access.Rights(c.Identity, c.FabricName); failure != nil || rights.Nothing() {
		return err
	}
	return LostError(ReadOnly, c.FabricName)
}
