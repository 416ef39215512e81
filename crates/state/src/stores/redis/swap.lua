-- Carries out a batch of writes, each in one step. `Store::swap` says what a write does.
--
-- An entry is its version (8 bytes) and its content. Entries without an end are in a list.
--
-- KEYS  for each write: the list, and the entry
--       for each count: the hash of all counts
--       for each addition: the entry
-- ARGV  1  how many writes there are
--       for each write: the time (µs) after which it is void; the expected version, or nothing if
--         there must be no entry; the new entry; and 'listed', the time (ms) at which Redis drops
--         it, 'deleted' or 'unchanged'
--       for each count: the write that causes it, the counter, and how much to add
--       for each addition: the write that it follows, the new entry, and the time (ms) at which
--         Redis drops it
--       how many additions there are, unless there are none
--
-- Returns the time in s and the µs on top of it. Then, for each write, 1 if it is done, 0 if it is
-- void, else the present entry, false if it is missing, or an error. Then, for each addition, 1
-- if it is made, else 0.

-- Numbers for Redis are text, which saves formatting them.
local call = redis.call
local time = call('TIME')
local now = time[1] * 1000000 + time[2]
local written = false

local function swap(at)
  local arg = 4 * at
  if now > tonumber(ARGV[arg - 2]) then return 0 end
  local list, entry = KEYS[2 * at - 1], KEYS[2 * at]
  local expected, new, kept = ARGV[arg - 1], ARGV[arg], ARGV[arg + 1]
  -- The whole entry is read only to return it: Lua hashes every byte of a string.
  if expected == '' or call('GETRANGE', entry, '0', '7') ~= expected then
    local present = call('GET', entry)
    if present or expected ~= '' then return present end
  end
  -- The first command is the one that can run out of memory, since Redis undoes nothing.
  if kept == 'unchanged' then
    return 1
  elseif kept == 'listed' then
    call('ZADD', list, '0', entry)
    call('SET', entry, new)
  elseif kept == 'deleted' then
    call('DEL', entry)
    call('ZREM', list, entry)
  else
    call('SET', entry, new, 'PXAT', kept)
    call('ZREM', list, entry)
  end
  written = true
  return 1
end

local results = {time[1], time[2]}
local writes = tonumber(ARGV[1])
for at = 1, writes do
  local ok, result = pcall(swap, at)
  if not ok and ARGV[4 * at - 1] ~= '' then
    -- Memory may be full. Redis lets a script go on that has written, so requests that have begun
    -- can end.
    call('ZREM', KEYS[1], '')
    ok, result = pcall(swap, at)
  end
  -- Redis 6.2 throws text.
  if not ok and type(result) == 'string' then result = {err = result} end
  results[at + 2] = result
end
local counts_and_additions = #KEYS - 2 * writes
local counts = counts_and_additions - (ARGV[4 * writes + 3 * counts_and_additions + 2] or 0)
for at = 1, counts do
  local arg = 4 * writes + 3 * at
  if results[ARGV[arg - 1] + 2] == 1 then
    call('HINCRBY', KEYS[2 * writes + at], ARGV[arg], ARGV[arg + 1])
  end
end
for at = counts + 1, counts_and_additions do
  local arg = 4 * writes + 3 * at
  local made = 0
  if results[ARGV[arg - 1] + 2] == 1 then
    -- An addition that fails is only skipped, because its write is done.
    local set = redis.pcall('SET', KEYS[2 * writes + at], ARGV[arg], 'NX', 'PXAT', ARGV[arg + 1])
    if set and set.ok then made = 1 end
  end
  results[writes + 2 + at - counts] = made
end
-- Only a master may answer. Replicas refuse all writes, also those that change nothing.
if not written then call('ZREM', KEYS[1], '') end
return results
