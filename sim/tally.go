package sim

import "reflect"

// Counters count what happened. Each has to be above zero at the end of a run with all faults, but for those that
// are marked as rare; the others name the fault that they belong to, if any.
type Counters struct {
	Work
	Merging
	Reading
	Network
	Trouble
	Membership
	Regional
	Sets
	Deploys
	Failover
}

// Work is what was written.
type Work struct {
	Steps       uint64 `json:"steps"`
	Commits     uint64 `json:"commits"`
	Acked       uint64 `json:"acked"`
	Refused     uint64 `json:"refused" sim:"rare"`     // writes that the rules do not allow
	Retries     uint64 `json:"retries"`                // after staleness
	LostCommits uint64 `json:"lostCommits" sim:"rare"` // sequenced, never acknowledged, gone in a crash
	Entries     uint64 `json:"entries"`                // applied at other locations
	Schema      uint64 `json:"schemaChanges"`
	Truncates   uint64 `json:"truncates" sim:"rare"`
	Interactive uint64 `json:"transactions"` // interactive ones
	Overtaken   uint64 `json:"overtaken"`    // interactive ones that were refused for what they had read
	Gathered    uint64 `json:"gathered"`     // that had to ask other locations for what they must own
	Ungathered  uint64 `json:"ungathered" sim:"rare"`
	Traded      uint64 `json:"traded"`              // changes of bounded counters
	RightsGiven uint64 `json:"rightsGiven"`         // to change them, from one location to another
	Checked     uint64 `json:"checked" sim:"rare"`  // looks at documents of which a check says what must hold
	Linked      uint64 `json:"linked" sim:"rare"`   // commits of documents that refer to others
	Orphans     uint64 `json:"orphans" sim:"rare"`  // documents that went with what they referred to
	Lapsed      uint64 `json:"lapsed" sim:"rare"`   // expired documents that the location removed which publishes that
	Handled     uint64 `json:"handled" sim:"rare"`  // messages, by workers
	Recalled    uint64 `json:"recalled" sim:"rare"` // parked messages that were handled
	Shared      uint64 `json:"shared" sim:"large"`  // messages of the subscription that all locations share
	Claimed     uint64 `json:"claimed" sim:"large"` // slices of it, by locations that handle them from then on
	Cells       uint64 `json:"cells" sim:"rare"`    // written to state tables
	Summed      uint64 `json:"summed" sim:"large"`  // messages, by pipelines
	Late        uint64 `json:"late" sim:"rare"`     // messages that came when the window of a pipeline was closed
}

// Merging is what became of it.
type Merging struct {
	Conflicts uint64 `json:"conflicts"`
	Folds     uint64 `json:"folds"`
	Purges    uint64 `json:"purges"`
	Expired   uint64 `json:"expired" sim:"long"`
	LogReads  uint64 `json:"logReads" sim:"rare"` // for partly seen runs
	Trimmed   uint64 `json:"trimmed" sim:"rare"`
	Stripped  uint64 `json:"stripped" sim:"rare"` // messages that had expired before they came
	// PointRounds is how often points were merged, settled, summed up or forgotten.
	PointRounds uint64 `json:"pointRounds"`
}

// Reading is what was read and judged.
type Reading struct {
	Reads   uint64 `json:"reads"`
	Waits   uint64 `json:"sessionWaits" sim:"rare"`
	Moves   uint64 `json:"sessionMoves"`
	Lookups uint64 `json:"lookups"`
	Levels  uint64 `json:"levelsMet"` // reads and writes that waited for others' word
	Strong  uint64 `json:"strongReads"`
	Ordered uint64 `json:"ordered"`                 // strong reads and writes that one order explains
	Indexed uint64 `json:"indexReads"`              // indexes of which all entries were compared
	Finals  uint64 `json:"finalResults" sim:"rare"` // of auctions, each time a location called one so
	Digests uint64 `json:"digests"`

	KeyReads    uint64 `json:"keyReads" sim:"rare"`    // Redis keys that were compared
	ExpiredKeys uint64 `json:"expiredKeys" sim:"rare"` // and removed after their expiry
	Exchanges   uint64 `json:"exchanges" sim:"rare"`   // writes of strong keys that one order explains

	// PointReads is how often all points were compared.
	PointReads uint64 `json:"pointReads"`
	// StreamReads is how often all messages were compared.
	StreamReads uint64 `json:"streamReads"`
	Told        uint64 `json:"feedMessages"`
	InOrder     uint64 `json:"orderedMessages"`           // of feeds that tell the same at every location
	LinkReads   uint64 `json:"linkReads" sim:"rare"`      // of all documents that refer to others
	FeedsGone   uint64 `json:"feedsBegunAnew" sim:"rare"` // for their token was older than the history
}

// Network is what happened between locations.
type Network struct {
	Sent       uint64 `json:"sent"`
	Lost       uint64 `json:"lost" sim:"loss"`
	Repeated   uint64 `json:"repeated" sim:"repeat"`
	Reordered  uint64 `json:"reordered" sim:"reorder"`
	LostCalls  uint64 `json:"lostCalls" sim:"rare"`
	Cuts       uint64 `json:"cuts" sim:"cut"`
	OneWayCuts uint64 `json:"oneWayCuts" sim:"rare"`
	Slow       uint64 `json:"slowLinks" sim:"slow"`
	Pulls      uint64 `json:"pulls"`
	Duplicates uint64 `json:"duplicates" sim:"repeat"` // batches that were there already
	Relayed    uint64 `json:"relayed" sim:"rare"`      // batches of logs of others that were passed on
}

// Trouble is what happened to locations.
type Trouble struct {
	Crashes     uint64 `json:"crashes" sim:"crash"`
	AnchorDowns uint64 `json:"anchorCrashes" sim:"crash"`
	DiskFaults  uint64 `json:"diskFaults" sim:"disk"`
	ClockSteps  uint64 `json:"clockSteps" sim:"clock"`
	ClockStops  uint64 `json:"clockStops" sim:"rare"`  // writes refused by the clock's guard
	Restores    uint64 `json:"restores" sim:"restore"` // of an old disk
	Noticed     uint64 `json:"noticed" sim:"restore"`
	Alarms      uint64 `json:"alarms" sim:"rare"`

	Takeovers    uint64 `json:"takeovers" sim:"takeover"`
	PlannedMoves uint64 `json:"plannedMoves" sim:"rare"`
	ForcedMoves  uint64 `json:"forcedMoves" sim:"move"` // after the death of a delegate
	InDoubtKept  uint64 `json:"inDoubtKept" sim:"rare"` // deaths of a machine after which unacknowledged commits counted
	InDoubtLost  uint64 `json:"inDoubtLost" sim:"rare"` // deaths after which they were gone
}

// Membership is who came and went.
type Membership struct {
	Foundings   uint64 `json:"foundings" sim:"found"` // of one fabric, by locations that had not heard of each other
	Leaves      uint64 `json:"leaves" sim:"leave"`
	Joins       uint64 `json:"joins" sim:"join"`
	Ghosts      uint64 `json:"ghosts" sim:"rare"` // members that never heard that they are
	AnchorMoves uint64 `json:"anchorMoves" sim:"anchor"`
	Evicts      uint64 `json:"evicts" sim:"evict"`
	Closed      uint64 `json:"closed" sim:"evict"`
	LastSteps   uint64 `json:"lastSteps" sim:"rare"`  // evictions of a location whose last step of a pipeline had reached one other
	Converted   uint64 `json:"converted" sim:"never"` // always 0; released reports have it
	Snapshots   uint64 `json:"snapshots" sim:"join"`
}

// Regional is what happened in a run with regions.
type Regional struct {
	Copies       uint64 `json:"definitionCopies" sim:"regions"` // from the parent to a region
	CopiesBack   uint64 `json:"definitionCopiesBack" sim:"regions"`
	ActiveReads  uint64 `json:"activeReads" sim:"rare"` // checks of a promise that was active in its region
	SessionReads uint64 `json:"subjectReads" sim:"regions"`
	Imports      uint64 `json:"subjectMoves" sim:"rare"`
	RefusedMoves uint64 `json:"refusedMoves" sim:"rare"`
	Receipts     uint64 `json:"receipts" sim:"regions"`
	Salvaged     uint64 `json:"salvaged" sim:"rare"` // unsent writes that were committed again or dropped

	SpanningReads   uint64 `json:"spanningReads" sim:"rare"`   // checks of a unique key that was active across scopes
	CheckedChildren uint64 `json:"checkedChildren" sim:"rare"` // rows whose parents were looked up at the end
	TakenValues     uint64 `json:"takenValues" sim:"rare"`     // writes that were refused for a row of another scope

	Effects          uint64 `json:"effects" sim:"regions"`       // messages that have written a row in a region
	EffectsTakenOver uint64 `json:"effectsTakenOver" sim:"rare"` // from an evicted location
	DiscardedEffects uint64 `json:"discardedEffects" sim:"rare"` // writes that a location brought back from its eviction
}

// Sets is what happened in a run with replica sets.
type Sets struct {
	Handovers      uint64 `json:"handovers" sim:"sets"`
	MovesBack      uint64 `json:"movesBack" sim:"rare"` // to a set that had kept its copy since it last served
	CancelledMoves uint64 `json:"cancelledMoves" sim:"rare"`
	FullTargets    uint64 `json:"fullTargets" sim:"rare"`
	LostTargets    uint64 `json:"lostTargets" sim:"rare"` // copies that a target began again after the handover
	LateOffers     uint64 `json:"lateOffers" sim:"rare"`
	Overflows      uint64 `json:"logOverflows" sim:"rare"`
	Diverged       uint64 `json:"divergedCopies" sim:"rare"`
	Compared       uint64 `json:"comparedCopies" sim:"sets"`
	Increments     uint64 `json:"increments" sim:"sets"`
	Scheduled      uint64 `json:"scheduledRuns" sim:"sets"`
}

// Deploys is what happened in a run with deploys.
type Deploys struct {
	Switches        uint64 `json:"switches" sim:"deploys"` // that were acknowledged
	Rollbacks       uint64 `json:"rollbacks" sim:"rare"`
	RefusedDeploys  uint64 `json:"refusedDeploys" sim:"deploys"` // because another one had the lock
	KillsInPrepare  uint64 `json:"killsInPrepare" sim:"deploys"`
	KillsInCommit   uint64 `json:"killsInCommit" sim:"deploys"`
	KillsInPublish  uint64 `json:"killsInPublish" sim:"deploys"`
	ExpiredLeases   uint64 `json:"expiredLeases" sim:"deploys"`
	InheritedLeases uint64 `json:"inheritedLeases" sim:"rare"` // from an evicted location
	DoubleLeases    uint64 `json:"doubleLeases" sim:"rare"`    // taken on one side of an eviction, unaware of one on the other
	EvictedSwitches uint64 `json:"evictedSwitches" sim:"rare"` // that a location brought back unsent

	RoleEdits        uint64 `json:"roleEdits" sim:"deploys"`
	Contested        uint64 `json:"contestedRoles" sim:"rare"` // reads of a role that was deployed and edited concurrently
	Calls            uint64 `json:"calls" sim:"deploys"`
	RestartedCalls   uint64 `json:"restartedCalls" sim:"rare"`
	OutlivedSwitches uint64 `json:"outlivedSwitches" sim:"deploys"` // requests of actions whose version had been replaced
}

// Failover counts what happens in a run with Config.Failover.
type Failover struct {
	Outages         uint64 `json:"outages" sim:"failover"`
	Verdicts        uint64 `json:"verdicts" sim:"failover"` // evictions that no operator asked for
	AnchorsReplaced uint64 `json:"anchorsReplaced" sim:"rare"`
	Confirmed       uint64 `json:"confirmed" sim:"failover"`      // answers
	FailoverChecks  uint64 `json:"failoverChecks" sim:"failover"` // looks at the anchor, two a second
	FailoverBlocked uint64 `json:"failoverBlocked" sim:"rare"`    // those at which it could not have evicted anybody
	// The highest values at the anchor: the time until what it had applied was stable, and the records in its logs.
	StableLagMs uint64 `json:"stableLagMs" sim:"failover" sum:"max"`
	LogRecords  uint64 `json:"logRecords" sim:"failover" sum:"max"`
}

func (c *Counters) add(more Counters) {
	to, from := reflect.ValueOf(c).Elem(), reflect.ValueOf(more)
	for g := range to.NumField() {
		for i := range to.Field(g).NumField() {
			f := to.Field(g).Field(i)
			if n := from.Field(g).Field(i).Uint(); to.Field(g).Type().Field(i).Tag.Get("sum") == "max" {
				f.SetUint(max(f.Uint(), n))
			} else {
				f.SetUint(f.Uint() + n)
			}
		}
	}
}

// longRun is the length of a run, in virtual microseconds, from which everything should have happened.
const longRun = 30_000_000

// missing lists the counters that are zero and should not be.
func (c Counters) missing(cfg *Config) []string {
	asked := map[string]bool{"": true}
	for _, name := range cfg.faults() {
		asked[name] = true
	}
	full := len(asked) == len(cfg.knownFaults())+1 && cfg.Duration.Microseconds() >= longRun
	asked["long"], asked["takeover"], asked["move"] = full, cfg.Takeovers, cfg.Moves
	asked["large"] = cfg.Large() && cfg.Global && !cfg.Cells
	if !full || cfg.Regions || cfg.Sets || cfg.Deploys || cfg.Failover {
		asked = map[string]bool{"regions": full && cfg.Regions, "sets": full && cfg.Sets, "deploys": full && cfg.Deploys, "failover": full && cfg.Failover}
	}
	var out []string
	groups := reflect.ValueOf(c)
	for g := range groups.NumField() {
		v := groups.Field(g)
		for i := range v.NumField() {
			if f := v.Type().Field(i); asked[f.Tag.Get("sim")] && v.Field(i).Uint() == 0 {
				out = append(out, f.Tag.Get("json"))
			}
		}
	}
	return out
}
