package jobspec

// Names of the directories that the node fills before a job starts. They are in the directory that holds the checkout
// of other jobs. The workspace is on the same mount, so the native checkout can rename files into it.
const (
	ActionsDir  = "_actions"
	CheckoutDir = "_checkout"
)
