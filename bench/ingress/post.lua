-- A POST of 1 KiB for the host that the proxies lead to their backend.
wrk.method = "POST"
wrk.body = string.rep("x", 1024)
wrk.headers["Host"] = "web.example"
