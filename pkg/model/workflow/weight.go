package workflow

const (
	// BytesPerWeight is the size of one unit of a run's weight.
	BytesPerWeight = 1 << 10
	// MaxStoredWeight limits the weight of all unfinished runs of one person's workflows, however long they wait.
	MaxStoredWeight = 100 << 20 / BytesPerWeight
	// StorageFull explains a refusal at MaxStoredWeight.
	StorageFull = "the unfinished runs of the owner's workflows hold too much data (maximum 100 MiB); " +
		"cancel some, or wait until they end"
)

// Weight returns what a new run with this trigger counts toward its person's limits: one, and one more for every
// BytesPerWeight that the sender controls.
func (t *Trigger) Weight() int {
	size := len(t.Text) + len(t.Emoji)
	for name, value := range t.Inputs {
		size += len(name) + len(value)
	}
	return 1 + size/BytesPerWeight
}
