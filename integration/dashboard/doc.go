// Package dashboard tests common operator tasks in the dashboard at /ui. The tests start three nodes with
// clients, and the scripts in the browser directory drive Chromium through Playwright. They need chromium on
// the PATH, and `npm ci` in that directory, which also installs the OpenID Connect provider of TestSingleSignOn.
//
// TestJobs runs by default. `make dashboard-cost` runs TestCost, and `make screenshots` runs TestScreenshots.
package dashboard
