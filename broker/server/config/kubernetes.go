package config

import "regexp"

// serviceLink matches the NAME=value variables that Kubernetes gives a pod for each
// Service in its namespace. Those of a Service named pawl or kafka-ui look like settings.
var serviceLink = regexp.MustCompile(`^\w+_(` +
	`SERVICE_HOST=|SERVICE_PORT(_\w+)?=\d+$|` +
	`PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=)`)
