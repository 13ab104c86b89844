package wire

// AskArchive asks for the chart samples that a node has collected in a window of time: the cluster's total, or
// those of one node. The request and the answer are JSON.
const AskArchive byte = 155
