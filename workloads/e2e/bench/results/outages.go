package results

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// outage is the longest wait of one client in one row of make outages.
type outage struct {
	library, role string
	text          string // begins with > if the outage lasted until the fault ended
	seconds       float64
}

// SummarizeOutages replaces the table of make outages, with which section ends, by one with a row for each fault.
func SummarizeOutages(section string) (string, error) {
	introduction, body, _ := strings.Cut(section, "\n|")
	lines := strings.Split(strings.TrimSpace(body), "\n")
	// After the header and its rule, each fault has a row for pawl and then one for Kafka.
	if len(lines) < 4 || len(lines)%2 != 0 {
		return "", fmt.Errorf("the table of outages has %d lines, want two for the header and two for each fault", len(lines))
	}
	text := introduction + "\n| fault | producers, pawl | producers, Kafka | worst client, pawl | worst client, Kafka |\n|---|--:|--:|---|---|\n"
	for pair := range slices.Chunk(lines[2:], 2) {
		fault := splitCells(pair[0])[0]
		pawlProducer, pawlWorst, pawlErr := worstOutages(lines[0], pair[0], fault, "isr")
		kafkaProducer, kafkaWorst, kafkaErr := worstOutages(lines[0], pair[1], fault, "kafka")
		if err := cmp.Or(pawlErr, kafkaErr); err != nil {
			return "", err
		}
		text += fmt.Sprintf("| %s | %s | %s | %v | %v |\n", fault, pawlProducer.text, kafkaProducer.text, pawlWorst, kafkaWorst)
	}
	return text, nil
}

func (o outage) String() string { return fmt.Sprintf("%s (%s %s)", o.text, o.library, o.role) }

func splitCells(line string) []string {
	return strings.Split(strings.TrimLeft(line, "| "), " | ")
}

// worstOutages reads the cells under headings such as "java producer / consumer".
func worstOutages(header, line, fault, system string) (producer, worst outage, err error) {
	headings, cells := splitCells(header), splitCells(line)
	if len(cells) != len(headings) || cells[0] != fault || cells[1] != system {
		return producer, worst, fmt.Errorf("want the outages of %s with %s, got %q", fault, system, line)
	}
	for i, heading := range headings {
		library, roles, _ := strings.Cut(heading, " ")
		if !strings.HasPrefix(roles, "producer") {
			continue
		}
		rest := cells[i]
		for role := range strings.SplitSeq(roles, " / ") {
			o := outage{library: library, role: role}
			o.text, rest, _ = strings.Cut(rest, " / ")
			if o.seconds, err = strconv.ParseFloat(strings.TrimPrefix(o.text, ">"), 64); err != nil {
				return producer, worst, fmt.Errorf("the outages of %s with %s: %w", fault, system, err)
			}
			if o.seconds > worst.seconds {
				worst = o
			}
			if role == "producer" && o.seconds > producer.seconds {
				producer = o
			}
		}
	}
	return producer, worst, nil
}
