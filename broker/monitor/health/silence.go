package health

import (
	"errors"
	"fmt"
	"maps"
	"net/url" //pawl:allow os only for query strings
	"slices"
	"strconv"
)

// Silence suppresses the notifications of matching alerts until EndsAt. An empty
// Kind, Node or Group matches everything.
type Silence struct {
	ID      string `json:"id"`
	Kind    Kind   `json:"kind,omitempty"`
	Node    *int32 `json:"node,omitempty"`
	Group   string `json:"group,omitempty"`
	EndsAt  int64  `json:"endsAt"`
	Comment string `json:"comment,omitempty"`
}

// Matches reports whether the silence applies to an alert, regardless of the time.
func (s Silence) Matches(a *Alert) bool {
	kindMatches := s.Kind == "" || s.Kind == a.Kind
	groupMatches := s.Group == "" || s.Group == a.Group
	nodeMatches := s.Node == nil || (a.Node != nil && *s.Node == *a.Node)
	return kindMatches && groupMatches && nodeMatches
}

// Encode returns the silence as an entry of pawl.alert.silences: a URL query string,
// which never contains the list's separator.
func (s Silence) Encode() string {
	query := url.Values{"id": {s.ID}, "endsAt": {strconv.FormatInt(s.EndsAt, 10)}}
	if s.Kind != "" {
		query.Set("kind", string(s.Kind))
	}
	if s.Group != "" {
		query.Set("group", s.Group)
	}
	if s.Comment != "" {
		query.Set("comment", s.Comment)
	}
	if s.Node != nil {
		query.Set("node", strconv.Itoa(int(*s.Node)))
	}
	return query.Encode()
}

// ParseSilences parses a value of pawl.alert.silences. With an error it returns the
// valid entries.
func ParseSilences(list string) (silences []Silence, err error) {
	err = eachEntry(list, func(entry string) error {
		s, err := parseSilence(entry)
		if err != nil {
			return fmt.Errorf("silence %.64q: %w", s.ID, err)
		}
		silences = append(silences, s)
		return nil
	})
	return silences, err
}

func parseSilence(entry string) (Silence, error) {
	query, err := url.ParseQuery(entry)
	s := Silence{ID: query.Get("id"), Kind: Kind(query.Get("kind")), Group: query.Get("group"), Comment: query.Get("comment")}
	if err != nil {
		return s, err
	}
	// A misspelled matcher must not widen the silence to all alerts.
	for _, key := range slices.Sorted(maps.Keys(query)) {
		known := slices.Contains([]string{"id", "kind", "node", "group", "endsAt", "comment"}, key)
		if !known || len(query[key]) > 1 {
			return s, fmt.Errorf("unknown or repeated field %.64q", key)
		}
	}
	s.EndsAt, err = strconv.ParseInt(query.Get("endsAt"), 10, 64)
	if err != nil || s.ID == "" {
		return s, errors.New("want id=TEXT&endsAt=MILLISECONDS")
	}
	if query.Has("node") {
		n, err := strconv.ParseUint(query.Get("node"), 10, 31)
		if err != nil {
			return s, errors.New("node must be a node id")
		}
		s.Node = new(int32(n))
	}
	if s.Kind != "" {
		_, err = findRule(DefaultRules(), s.Kind)
	}
	return s, err
}
