package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// examineForKafka4 is examine for doctor --kafka4. What is wrong with the cluster stands in the way, too.
func (t *target) examineForKafka4(cmd *cobra.Command) (found doctor.Findings, healthy string, err error) {
	if err := t.check(); err != nil {
		return nil, "", err
	}
	s, err := t.connect(cmd)
	if err != nil {
		return nil, "", err
	}
	defer s.Close()
	state, err := admin.ReadCluster(cmd.Context(), s.Client, s.to)
	if err != nil {
		return nil, "", err
	}
	if found, err = doctor.CheckKafka4(cmd.Context(), state, s.Client, s.to); err != nil {
		return nil, "", err
	}
	return slices.Concat(found, doctor.Diagnose(state)).Sorted(), "Nothing stands in the way of Kafka 4.", nil
}
