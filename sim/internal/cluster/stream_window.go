package cluster

import "github.com/pawlbroker/pawl/broker/wire"

// checkWindow checks that a stream's response with records begins within the window that its request has granted.
func (s *server) checkWindow(limitBytes int64, resp wire.Response) {
	fetched, ok := resp.Body.(*wire.FetchResponse)
	if !ok || limitBytes == 0 {
		return
	}
	for _, topic := range fetched.Topics {
		for _, p := range topic.Partitions {
			if sent := s.streamedBytes[fetched.SessionID]; p.Records.Len > 0 && sent >= limitBytes {
				s.machine.cluster.Check.Violate("streams stay within their window",
					"%s sends records after %d bytes, with a limit of %d", s.machine.Name, sent, limitBytes)
			}
			s.streamedBytes[fetched.SessionID] += p.Records.Len
		}
	}
}
