//! [`User`]: sets and checks the owner of a named pipe.

use std::io;
use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::ptr::null_mut;

use tokio::net::windows::named_pipe::{NamedPipeClient, NamedPipeServer, ServerOptions};
use windows_sys::Win32::Security::{
    ACL_REVISION, AddAccessAllowedAce, EqualSid, GetKernelObjectSecurity,
    GetSecurityDescriptorOwner, GetTokenInformation, InitializeAcl, InitializeSecurityDescriptor,
    OWNER_SECURITY_INFORMATION, PSID, SECURITY_ATTRIBUTES, SECURITY_DESCRIPTOR,
    SetSecurityDescriptorDacl, SetSecurityDescriptorOwner, TOKEN_QUERY, TOKEN_USER, TokenUser,
};
use windows_sys::Win32::Storage::FileSystem::FILE_ALL_ACCESS;
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

/// An aligned buffer for a header and one security identifier (SID), which has at most 68 bytes.
type Buffer = [u64; 16];
const SIZE: u32 = size_of::<Buffer>() as u32;
const REVISION: u32 = 1;

/// The user of this process: a `TOKEN_USER`, which points into its own buffer.
pub(super) struct User(Vec<Buffer>);

impl User {
    pub(super) fn current() -> io::Result<Self> {
        let (mut buffer, mut token) = (vec![Buffer::default()], null_mut());
        // SAFETY: the buffer has `SIZE` bytes, and nothing else owns the new handle.
        unsafe {
            let (process, user) = (GetCurrentProcess(), buffer.as_mut_ptr().cast());
            checked(OpenProcessToken(process, TOKEN_QUERY, &mut token))?;
            let _open = OwnedHandle::from_raw_handle(token);
            checked(GetTokenInformation(token, TokenUser, user, SIZE, &mut 0))?;
        }
        Ok(Self(buffer))
    }

    /// Creates a pipe instance that admits only this user. By default every user could read it, and
    /// the Administrators group would own the pipe of an elevated process.
    pub(super) fn create_pipe(
        &self,
        options: &ServerOptions,
        name: &str,
    ) -> io::Result<NamedPipeServer> {
        let (mut list, mut descriptor) = (Buffer::default(), SECURITY_DESCRIPTOR::default());
        let (acl, descriptor, sid) = (
            list.as_mut_ptr().cast(),
            (&raw mut descriptor).cast(),
            self.sid(),
        );
        let mut attributes = SECURITY_ATTRIBUTES {
            nLength: size_of::<SECURITY_ATTRIBUTES>() as u32,
            lpSecurityDescriptor: descriptor,
            bInheritHandle: 0,
        };
        // SAFETY: the list has `SIZE` bytes. It, the descriptor and the SID outlive the last call.
        unsafe {
            checked(InitializeAcl(acl, SIZE, ACL_REVISION))?;
            checked(AddAccessAllowedAce(acl, ACL_REVISION, FILE_ALL_ACCESS, sid))?;
            checked(InitializeSecurityDescriptor(descriptor, REVISION))?;
            checked(SetSecurityDescriptorDacl(descriptor, 1, acl, 0))?;
            checked(SetSecurityDescriptorOwner(descriptor, sid, 0))?;
            options.create_with_security_attributes_raw(name, (&raw mut attributes).cast())
        }
    }

    pub(super) fn owns(&self, pipe: &NamedPipeClient) -> io::Result<bool> {
        let (mut buffer, mut owner) = (Buffer::default(), null_mut());
        let (pipe, part) = (pipe.as_raw_handle(), OWNER_SECURITY_INFORMATION);
        let found = buffer.as_mut_ptr().cast();
        // SAFETY: the pipe is open, the buffer has `SIZE` bytes, and `owner` points into it.
        unsafe {
            checked(GetKernelObjectSecurity(pipe, part, found, SIZE, &mut 0))?;
            checked(GetSecurityDescriptorOwner(found, &mut owner, &mut 0))?;
            Ok(!owner.is_null() && EqualSid(owner, self.sid()) != 0)
        }
    }

    fn sid(&self) -> PSID {
        // SAFETY: `current` has filled the buffer, which does not move.
        unsafe { (*self.0.as_ptr().cast::<TOKEN_USER>()).User.Sid }
    }
}

fn checked(succeeded: i32) -> io::Result<()> {
    match succeeded {
        0 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
