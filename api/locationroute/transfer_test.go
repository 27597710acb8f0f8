package locationroute

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestSuccessorKeepsKeysWithTheirMembers(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		s.cutOff = "fra"
		s.expect(publishMark+"answered", "lon")
		s.mute = "lon"
		s.expect("lost", "lost")
		state := s.router.Export(s.t.Context())
		const vector = `[{"Origin":2,"Time":1}]`
		sample := fmt.Sprintf(`{"Answered":{"lon":[%d]},"InDoubt":{"lon":[%d]},"Replies":%s,"Seen":%[3]s,"Published":%[3]s}`, keyHash("answered"), keyHash("lost"), vector)
		if got, err := json.Marshal(state); string(got) != sample {
			s.t.Errorf("%s, %v", got, err)
		}

		s.router, s.cutOff, s.mute = newScriptedRegion(s.t, s.router.clock).router, "lon", ""
		s.router.Import(state)
		s.expect("answered", "in doubt")
		s.expect("lost", "in doubt")
		s.cutOff = ""
		s.expect("lost", "lon")
		s.router.Import(state)
		if _, settled := s.router.bindings.coveringVector(); !settled {
			s.t.Error("a key is still in doubt")
		}
	})
}
