// Package dashboard asks whether operators get their jobs done in the page at /ui. The tests start three
// nodes with clients, and the scripts in browser drive Chromium through Playwright. They need chromium on the
// PATH, and npm ci in browser.
//
// TestJobs runs by default. TestCost and TestScreenshots are make dashboard-cost and make screenshots.
package dashboard
