-- wrk: puts or linearizable reads of some keys in turn, through the JSON gateway. Arguments: put|range KEYS VALUE_BYTES
local function base64(data)
  local alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'
  return (data:gsub('..?.?', function(three)
    local a, b, c = three:byte(1, 3)
    local bits = a * 65536 + (b or 0) * 256 + (c or 0)
    local text = ''
    for i = 3, 0, -1 do
      local digit = math.floor(bits / 64 ^ i) % 64 + 1
      text = text .. alphabet:sub(digit, digit)
    end
    if not b then return text:sub(1, 2) .. '==' end
    if not c then return text:sub(1, 3) .. '=' end
    return text
  end))
end

local requests = {}
local turn = 0

init = function(args)
  local call, keys, valueBytes = args[1], tonumber(args[2]), tonumber(args[3])
  math.randomseed(1)
  for i = 1, keys do
    local value = {}
    for j = 1, valueBytes do value[j] = string.char(math.random(0, 255)) end
    local rest = call == 'put' and string.format(',"value":"%s"', base64(table.concat(value))) or ''
    local body = string.format('{"key":"%s"%s}', base64(string.format('bench/%06d', i)), rest)
    requests[i] = wrk.format('POST', '/v3/kv/' .. call, { ['content-type'] = 'application/json' }, body)
  end
end

request = function()
  turn = turn % #requests + 1
  return requests[turn]
end
