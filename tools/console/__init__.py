"""The console: a web page that shows a cluster live. It is an ordinary client of that cluster."""
