//! Changes the filter's WebAssembly so that Envoy compiles it sooner, and calls
//! `plugin/src/shell/hold.rs`.
//!
//! Envoy lets V8 optimise all code before the first request. V8 then inlines direct calls without
//! knowing which ones are hot (`NoLiftoffBudget` in its sources), and compiles several times as
//! much code. It does not inline indirect calls. So calls to all but the smallest functions become
//! indirect.

use std::collections::BTreeMap;

use walrus::ir::{CallIndirect, Const, Instr, InstrSeq, Value, VisitorMut, dfs_pre_order_mut};
use walrus::{ConstExpr, ElementItems, ElementKind, FunctionId, Module, TableId, TypeId};

use crate::Result;

/// A function with up to this many instructions is worth inlining.
const INLINED_INSTRUCTIONS_MAX: u64 = 28;

/// Replaces the direct calls to the functions in `slots`.
struct IndirectCalls {
    table: TableId,
    /// Each function's index in the table, and its type.
    slots: BTreeMap<FunctionId, (i32, TypeId)>,
}

/// The module that Envoy gets.
pub(crate) fn for_envoy(filter: &[u8]) -> Result<Vec<u8>> {
    let mut module = Module::from_buffer(filter)?;
    let own_callback = module.exports.get_func("latchkey_on_request_body")?;
    module.exports.remove("proxy_on_request_body")?;
    module.exports.add("proxy_on_request_body", own_callback);

    let table = module.tables.main_function_table()?.ok_or("the filter has no table")?;
    let first_slot = i32::try_from(module.tables.get(table).initial)?;
    let large = module
        .funcs
        .iter_local()
        .filter(|(_, function)| function.size() > INLINED_INSTRUCTIONS_MAX);
    let mut functions = Vec::new();
    let mut slots = BTreeMap::new();
    for ((id, function), slot) in large.zip(first_slot..) {
        functions.push(id);
        slots.insert(id, (slot, function.ty()));
    }

    let grown = module.tables.get_mut(table);
    grown.initial += functions.len() as u64;
    grown.maximum = Some(grown.initial);
    let segment = ElementKind::Active { table, offset: ConstExpr::Value(Value::I32(first_slot)) };
    grown.elem_segments.insert(module.elements.add(segment, ElementItems::Functions(functions)));

    let mut indirect_calls = IndirectCalls { table, slots };
    for (_, function) in module.funcs.iter_local_mut() {
        let entry = function.entry_block();
        dfs_pre_order_mut(&mut indirect_calls, function, entry);
    }
    Ok(module.emit_wasm())
}

impl VisitorMut for IndirectCalls {
    fn start_instr_seq_mut(&mut self, block: &mut InstrSeq) {
        for (instruction, location) in std::mem::take(&mut block.instrs) {
            if let Instr::Call(call) = &instruction
                && let Some(&(slot, ty)) = self.slots.get(&call.func)
            {
                block.instrs.push((Const { value: Value::I32(slot) }.into(), location));
                block.instrs.push((CallIndirect { ty, table: self.table }.into(), location));
            } else {
                block.instrs.push((instruction, location));
            }
        }
    }
}
