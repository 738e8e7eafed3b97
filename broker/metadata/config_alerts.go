package metadata

// This file has the ConfigDef.Check functions of the monitoring settings.

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func checkAlertRules(value string) error {
	_, err := health.ParseRules(value)
	return err
}

func checkAlertSilences(value string) error {
	_, err := health.ParseSilences(value)
	return err
}

func checkMonitorInterval(value string) error {
	if value != "0" && between(10, 60_000)(value) != nil {
		return errors.New("want 0, or 10 to 60000")
	}
	return nil
}
